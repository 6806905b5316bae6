// A real HAProxy that behaves like a CDN: it redirects all HTTP to HTTPS, terminates TLS with a
// certificate of its own, and connects to the cluster over TLS.

import type { ChildProcessWithoutNullStreams as Child } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";

const program = "/usr/sbin/haproxy";
export const noHaproxy = isInstalled(program) ? undefined : "needs Debian's haproxy";

type Setup = {
  /** The address to listen on. The host names must resolve to it. */
  readonly address: string;
  /** The host names in the proxy's own certificate. */
  readonly names: readonly [string, ...string[]];
  /** The addresses of the nodes. */
  readonly origins: readonly string[];
  /** The ports of both the proxy and the nodes. */
  readonly ports: { readonly http: number; readonly https: number };
  readonly directory: string;
  /** Accepts only origin certificates from this CA, like Cloudflare's "Full (strict)". */
  readonly originCaPem?: string;
};

export type RedirectingProxy = AsyncDisposable & {
  /** The CA that a client of the proxy must trust. */
  readonly caPem: string;
};

/** Resolves once the proxy listens. `run` starts a program, here or on a test host. */
export async function startRedirectingProxy(
  setup: Setup,
  run: (argv: readonly string[]) => Child,
): Promise<RedirectingProxy> {
  const { address, names, origins, ports, directory, originCaPem } = setup;
  const writeFile = (name: string, text: string) => {
    const path = join(directory, `proxy-${address}-${name}`);
    writeFileSync(path, text);
    return path;
  };
  const authority = await makeAuthority();
  const { chainPem, keyPem } = await authority.issueFor(...names);
  const verify =
    originCaPem === undefined ? "none" : `required ca-file ${writeFile("ca.pem", originCaPem)}`;
  const hostName = "req.hdr(host),field(1,:)";
  const portSuffix = ports.https === 443 ? "" : `:${ports.https}`;
  // Each request makes a full handshake, so that it meets the origin's current certificate.
  const servers = origins.map(
    (origin, index) =>
      `  server n${index} ${origin}:${ports.https} ssl no-ssl-reuse sni ${hostName} verify ${verify}`,
  );
  const configuration = `global
  maxconn 100
defaults
  mode http
  option http-server-close
  timeout connect 2s
  timeout client 30s
  timeout server 30s
  retries 0
frontend plain
  bind ${address}:${ports.http}
  http-request redirect code 301 location https://%[${hostName}]${portSuffix}%[pathq]
listen secure
  bind ${address}:${ports.https} ssl crt ${writeFile("edge.pem", `${chainPem}\n${keyPem}`)}
  option forwardfor
  http-request set-header X-Forwarded-Proto https
${servers.join("\n")}
`;
  const child = run([program, "-W", "-db", "-f", writeFile("haproxy.cfg", configuration)]);
  const exited = once(child, "exit");
  await new Promise<void>((resolve, reject) => {
    let log = "";
    child.stderr.on("data", (chunk) => {
      log += chunk;
      if (log.includes("Loading success")) resolve();
    });
    exited.then(() => reject(new Error(`HAProxy has exited: ${log}`)), reject);
  });
  return {
    caPem: authority.pem,
    [Symbol.asyncDispose]: async () => {
      child.kill();
      await exited;
    },
  };
}
