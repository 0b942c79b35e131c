# Three servers on this machine with mutual TLS. Start them with --me 0, 1 and 2.
# docs/reference/tls.md#a-cluster-with-mutual-tls has the steps.
servers:
  - {ip: 127.0.0.1, port: 5001, peerPort: 6001}
  - {ip: 127.0.0.1, port: 5002, peerPort: 6002}
  - {ip: 127.0.0.1, port: 5003, peerPort: 6003}
tls: {cert: certs/127.0.0.1.crt, key: certs/127.0.0.1.key, clientCa: certs/ca.crt}
peerTls: {cert: certs/127.0.0.1.crt, key: certs/127.0.0.1.key, ca: certs/ca.crt}
