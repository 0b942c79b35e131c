import sys

import etcd3

port, ca, cert, key = sys.argv[1:]
large = [("grpc.max_receive_message_length", -1)]
client = etcd3.client("localhost", port, ca_cert=ca, cert_cert=cert, cert_key=key, grpc_options=large)
events, cancel = client.watch_prefix("key/")
for at in range(60):
    client.put(f"key/{at}", "v" * 500_000)
size = sum(len(value) for value, _ in client.get_prefix("key/"))
for at in range(60):
    assert next(events).key == f"key/{at}".encode()
cancel()
print(size)
