/** Traefik, HAProxy and nginx before the main port of a secure server. Each returns its command and its variables. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { installDebianPackages } from "../../support/processes/install.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { condaPrograms } from "./programs.ts";

export interface ProxyPlan {
  readonly listen: string;
  readonly member: string;
  /** The files of the proxy's own certificate, and the cluster's CA. Without them, TLS is passed through. */
  readonly tls?: { readonly cert: string; readonly key: string; readonly clusterCa: string };
  /** The protocol of HAProxy's health checks. */
  readonly checkAlpn?: string;
}

function saved(name: string, text: string): string {
  const path = join(temporaryDirectory(), name);
  writeFileSync(path, text);
  return path;
}

async function traefik({ listen, member, tls }: ProxyPlan) {
  const routes = tls
    ? {
        http: {
          routers: { kvraft: { rule: "PathPrefix(`/`)", service: "kvraft", tls: {} } },
          services: {
            kvraft: { loadBalancer: { servers: [{ url: `https://${member}` }], serversTransport: "kvraft" } },
          },
          serversTransports: { kvraft: { rootCAs: [tls.clusterCa] } },
        },
        tls: { stores: { default: { defaultCertificate: { certFile: tls.cert, keyFile: tls.key } } } },
      }
    : {
        tcp: {
          routers: { kvraft: { rule: "HostSNI(`*`)", service: "kvraft", tls: { passthrough: true } } },
          services: { kvraft: { loadBalancer: { servers: [{ address: member }] } } },
        },
      };
  const command = [
    join(await condaPrograms("traefik=3.7"), "traefik"),
    `--entryPoints.main.address=${listen}`,
    "--global.checkNewVersion=false",
    `--providers.file.filename=${saved("routes.yml", JSON.stringify(routes))}`,
  ];
  return { command, env: {} };
}

async function haproxy({ listen, member, tls, checkAlpn = "h2" }: ProxyPlan) {
  const { root, environment } = await installDebianPackages("haproxy");
  const pem = tls && saved("proxy.pem", readFileSync(tls.cert, "utf8") + readFileSync(tls.key, "utf8"));
  const lines = tls
    ? `mode http
      bind ${listen} ssl crt ${pem} alpn h2,http/1.1
      option httpchk GET /livez
      server one ${member} ssl ca-file ${tls.clusterCa} alpn h2,http/1.1 check check-alpn ${checkAlpn} inter 200 fall 1`
    : `mode tcp
      bind ${listen}
      option ssl-hello-chk
      server one ${member} check inter 200 fall 1`;
  const timeouts = ["connect", "client", "server", "check"].map((name) => `timeout ${name} 60s`).join("\n");
  const path = saved(
    "haproxy.cfg",
    `global\nmaxconn 200\nlog stderr local0\nlisten kvraft\nlog global\noption log-health-checks\n${timeouts}\n${lines}\n`,
  );
  return { command: [`${root}/usr/sbin/haproxy`, "-db", "-f", path], env: environment };
}

async function nginx({ listen, member, tls }: ProxyPlan) {
  const { root, environment } = await installDebianPackages("nginx", "libnginx-mod-stream");
  const directories = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const server = tls
    ? `http { access_log off; ${directories.join(" ")}
        server {
          listen ${listen} ssl http2; ssl_certificate ${tls.cert}; ssl_certificate_key ${tls.key};
          location ~ ^/(etcdserverpb|v3lockpb|v3electionpb)\\. { grpc_pass grpcs://${member}; }
          location / { proxy_pass https://${member}; proxy_http_version 1.1; }
        } }`
    : `stream { server { listen ${listen}; proxy_pass ${member}; } }`;
  const start = `load_module ${root}/usr/lib/nginx/modules/ngx_stream_module.so; daemon off; master_process off;`;
  const path = saved("nginx.conf", `${start} pid nginx.pid; events {} ${server}`);
  return {
    command: [`${root}/usr/sbin/nginx`, "-p", join(path, ".."), "-c", path, "-e", "stderr"],
    env: environment,
  };
}

export const proxies = { Traefik: traefik, HAProxy: haproxy, nginx };
