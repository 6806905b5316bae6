// Starts the backends of the `proxy` benchmark, and its peers: nginx, haproxy and caddy.

import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { onCore, startProcess } from "./processes.ts";
import {
  type Contender,
  host,
  listServices,
  loadCore,
  type Ports,
  type ProxyTestbed,
  proxyCore,
} from "./proxy-testbed.ts";

/** Starts nginx on the load generator's core. It is fast enough not to be the bottleneck. */
export async function startBackends(
  testbed: ProxyTestbed & { readonly nginx: string; readonly sizes: readonly number[] },
): Promise<AsyncDisposable> {
  const files = join(testbed.directory, "files");
  await mkdir(files);
  for (const size of testbed.sizes) await writeFile(join(files, String(size)), "x".repeat(size));
  const listen = testbed.backendPorts.map((port) => `listen 127.0.0.1:${port} backlog=4096;`);
  const servers = `server { ${listen.join(" ")} location / { root ${files}; } }`;
  const command = await nginxCommand(testbed, "backends", `sendfile on; ${servers}`);
  const { directory, signal, backendPorts } = testbed;
  return await startProcess({
    command: onCore(loadCore, command),
    logPath: join(directory, "backends.log"),
    port: backendPorts.at(-1) ?? 0,
    signal,
  });
}

/** Informational only, and with a single route. */
export async function startNginx(
  testbed: ProxyTestbed & Ports & { readonly nginx: string },
): Promise<Contender> {
  const { port } = testbed;
  const servers = testbed.backendPorts.map((backend) => `server 127.0.0.1:${backend};`).join(" ");
  const command = await nginxCommand(
    testbed,
    "nginx",
    `upstream app { ${servers} keepalive 256; keepalive_requests 1000000000; }
  proxy_buffer_size 8k; proxy_buffers 32 8k;
  server { listen 127.0.0.1:${port} default_server; return 404; }
  server {
    listen 127.0.0.1:${port} backlog=4096; server_name ${host};
    location / {
      proxy_pass http://app; proxy_http_version 1.1;
      proxy_set_header Connection ""; proxy_set_header Host $host;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
      proxy_set_header X-Forwarded-Proto $scheme;
    }
  }`,
  );
  return await startPeer("nginx", command, testbed);
}

async function startPeer(
  name: string,
  command: readonly string[],
  testbed: ProxyTestbed & Ports,
): Promise<Contender> {
  const { directory, signal, port, securePort } = testbed;
  const logPath = join(directory, `${name}.log`);
  const environment = { GOMAXPROCS: "1", XDG_DATA_HOME: directory, XDG_CONFIG_HOME: directory };
  const running = await startProcess({
    command: onCore(proxyCore, command),
    logPath,
    environment,
    port,
    signal,
  });
  return { ...running, name, port, securePort };
}

async function nginxCommand(
  { directory, nginx }: { readonly directory: string; readonly nginx: string },
  name: string,
  http: string,
): Promise<readonly string[]> {
  const prefix = join(directory, name);
  await mkdir(prefix);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((kind) => `${kind}_temp_path ${prefix}/${kind};`)
    .join(" ");
  const file = join(prefix, "nginx.conf");
  await writeFile(
    file,
    `daemon off; master_process off; worker_processes 1; pid ${prefix}/pid; error_log stderr crit;
events { worker_connections 8192; multi_accept on; }
http {
  access_log off; keepalive_requests 1000000000; keepalive_timeout 600s; tcp_nodelay on;
  server_tokens off; open_file_cache max=100; open_file_cache_valid 600s; ${temporary}
  ${http}
}
`,
  );
  return [nginx, "-e", "stderr", "-p", prefix, "-c", file];
}

/** Uses one thread and keep-alive on both sides, and adds the same headers as Skein. */
export async function startHaproxy(
  testbed: ProxyTestbed & Ports & { readonly haproxy: string },
): Promise<Contender> {
  const { directory, port, securePort, pemPath } = testbed;
  const file = join(directory, "haproxy.cfg");
  const backends = listServices(testbed).flatMap((service) => [
    `backend ${service.host}`,
    ...service.ports.map((backend, index) => `  server s${index} 127.0.0.1:${backend}`),
  ]);
  await writeFile(
    file,
    `global
  nbthread 1
  maxconn 4000
defaults
  mode http
  timeout connect 1s
  timeout client 60s
  timeout server 60s
  timeout http-request 10s
  timeout http-keep-alive 60s
  option forwardfor
  balance roundrobin
  http-reuse always
frontend edge
  bind 127.0.0.1:${port} backlog 4096
  bind 127.0.0.1:${securePort} backlog 4096 ssl crt ${pemPath} alpn h2,http/1.1
  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
  use_backend %[req.hdr(host),field(1,:),lower]
${backends.join("\n")}
`,
  );
  return await startPeer("haproxy", [testbed.haproxy, "-db", "-f", file], testbed);
}

/** Uses a single route: caddy scans all routes per request, which is not what is compared. */
export async function startCaddy(testbed: ProxyTestbed & Ports): Promise<Contender> {
  const { directory, port, securePort, pemPath, backendPorts } = testbed;
  const file = join(directory, "Caddyfile");
  const route = `bind 127.0.0.1
  reverse_proxy ${backendPorts.map((backend) => `127.0.0.1:${backend}`).join(" ")} {
    transport http {
      keepalive_idle_conns_per_host 256
    }
  }`;
  await writeFile(
    file,
    `{
  admin off
  auto_https off
  ocsp_stapling off
  skip_install_trust
}
http://${host}:${port} {
  ${route}
}
https://${host}:${securePort} {
  tls ${pemPath} ${pemPath}
  ${route}
}
`,
  );
  return await startPeer("caddy", ["caddy", "run", "--config", file], testbed);
}
