/** Debian's nginx and haproxy in front of etcd ports. Each function returns the proxy, with its `address`. */
import { join } from "node:path";
import { installDebianPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { background } from "./programs.ts";

const nginx = await installDebianPackages("nginx");
const haproxy = await installDebianPackages("haproxy");

export async function startNginx(members: readonly string[]) {
  const [address, directory] = [`127.0.0.1:${freePorts(1)[0]}`, temporaryDirectory()];
  const path = join(directory, "nginx.conf");
  const directories = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  await Bun.write(
    path,
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${directories.join(" ")}
      upstream members { ${members.map((member) => `server ${member} max_fails=0;`).join(" ")} keepalive 8; }
      server {
        listen ${address} http2;
        client_max_body_size 0; client_body_timeout 1h; grpc_read_timeout 1h;
        location / { grpc_pass grpc://members; }
      }
    }`,
  );
  const command = [`${nginx.root}/usr/sbin/nginx`, "-p", directory, "-c", path, "-e", "stderr"];
  return { ...background(command, { env: nginx.environment }), address };
}

/** In the mode "http", haproxy speaks HTTP/2 itself on both sides. */
export async function startHaproxy(members: readonly string[], mode: "tcp" | "http") {
  const address = `127.0.0.1:${freePorts(1)[0]}`;
  const path = join(temporaryDirectory(), "haproxy.cfg");
  const protocol = mode === "http" ? "proto h2" : "";
  await Bun.write(
    path,
    `global
      maxconn 200
    listen etcd
      mode ${mode}
      bind ${address} ${protocol}
      timeout connect 5s
      timeout client 1h
      timeout server 1h
      option redispatch 1
      ${members.map((member, index) => `server member${index} ${member} ${protocol}`).join("\n")}\n`,
  );
  const command = [`${haproxy.root}/usr/sbin/haproxy`, "-db", "-f", path];
  return { ...background(command, { env: haproxy.environment }), address };
}
