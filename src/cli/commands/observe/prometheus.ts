import { resolve } from "node:path";
import { proveForMetrics } from "../../../api/client/io/token-proof.ts";
import { metricsPaths } from "../../../api/contract/index.ts";
import { messageOf } from "../../../lib/index.ts";
import { createDirectorySync, writeFileInPlaceSync } from "../../../lib/io/atomic-file.ts";
import { decodeToken } from "../../../transport/token.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";
import { ttlOf } from "../cluster/token.ts";

/** Any one of them tells of all machines. */
const maxAsked = 3;

const names = { job: "skein-job.yaml", ca: "skein-ca.pem", token: "skein-token" };

/** `skein prometheus DIR` */
export async function prometheus(
  session: Session,
  folder: string,
  flags: { readonly ttl: string },
): Promise<void> {
  const { client, signal } = session;
  const ttlMs = ttlOf(flags.ttl);
  const { caPem, serverName, addresses } = await client.call("scraping", { signal });
  const pathOf = (name: string) => resolve(session.workingDirectory, folder, name);
  const write = (name: string, text: string, mode = 0o644) => {
    try {
      createDirectorySync(pathOf("."), { mode: 0o777 });
      // In place: the user may have given the file to Prometheus, or mounted it.
      writeFileInPlaceSync(pathOf(name), text, { mode });
    } catch (error) {
      throw new CliError("usage", `${pathOf(name)} cannot be written: ${messageOf(error)}`);
    }
  };
  // First what needs no token, so that none is made in vain.
  write(names.ca, caPem);
  write(names.job, jobText(serverName, addresses.slice(0, maxAsked)));
  const body = { role: "viewer", name: "prometheus", ttlMs } as const;
  const created = await client.call("createToken", { body, signal });
  const { tokenId, secret } = decodeToken(created.token);
  // The key itself is kept nowhere, so nobody can prove anything else with it.
  write(names.token, `${tokenId}.${proveForMetrics(secret, tokenId)}\n`, 0o600);
  const files = Object.values(names).map(pathOf);
  show(
    session,
    { files, tokenId, expiresAt: created.expiresAt },
    () => `${files.join("\n")}

Put ${names.ca} and ${names.token} beside prometheus.yml, where Prometheus may read them,
and the job of ${names.job} under its scrape_configs.
The token ${tokenId} reads metrics and nothing else, until ${created.expiresAt.slice(0, 10)}.
`,
  );
}

/**
 * Prometheus looks for files beside its configuration. Its version 2.42 has no default `type` where
 * it discovers targets. A JSON string is one of YAML too.
 */
function jobText(serverName: string, addresses: readonly string[]): string {
  const sources = addresses.map(
    (address) => `    - url: ${JSON.stringify(`https://${address}${metricsPaths.targets}`)}
      authorization: *skein_token
      tls_config: *skein_tls
`,
  );
  return `- job_name: skein
  scheme: https
  authorization: &skein_token
    type: Bearer
    credentials_file: ${names.token}
  tls_config: &skein_tls
    ca_file: ${names.ca}
    server_name: ${serverName}
  http_sd_configs:
${sources.join("")}`;
}
