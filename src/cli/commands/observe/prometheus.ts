// Implements `skein prometheus`, which writes a scrape job, the CA certificate and a token.

import { resolve } from "node:path";
import { signMetricsProof } from "../../../api/client/io/token-proof.ts";
import { metricsPaths } from "../../../api/contract/index.ts";
import { messageOf } from "../../../lib/index.ts";
import { createDirectorySync, writeFileInPlaceSync } from "../../../lib/io/atomic-file.ts";
import { decodeToken } from "../../../transport/token.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";
import { findUsedAddress, nodeRespondsAt, type UsedAddress } from "../../session/used-address.ts";
import { parseTtl } from "../cluster/token.ts";

/** Nodes to list for HTTP service discovery. Each of them returns all targets. */
const maxDiscoveryNodes = 3;

const fileNames = { job: "skein-job.yaml", ca: "skein-ca.pem", token: "skein-token" };

/** `skein prometheus DIR` */
export async function prometheus(
  session: Session,
  folder: string,
  flags: { readonly ttl: string },
): Promise<void> {
  const { client, signal } = session;
  const ttlMs = parseTtl(flags.ttl);
  const { caPem, serverName, addresses } = await client.call("scraping", { signal });
  const job = await buildScrapeJob(session, serverName, addresses);
  const pathOf = (name: string) => resolve(session.workingDirectory, folder, name);
  const write = (name: string, text: string, mode = 0o644) => {
    try {
      createDirectorySync(pathOf("."), { mode: 0o777 });
      // Write in place: the file may be owned by Prometheus or bind-mounted.
      writeFileInPlaceSync(pathOf(name), text, { mode });
    } catch (error) {
      throw new CliError(
        "usage",
        `Cannot write ${pathOf(name)}: ${messageOf(error)}. Check the path, its permissions and the free space.`,
      );
    }
  };
  // Write these first, so that a failure leaves no unused token.
  write(fileNames.ca, caPem);
  write(fileNames.job, job);
  const body = { role: "viewer", name: "prometheus", ttlMs } as const;
  const created = await client.call("createToken", { body, signal });
  const { tokenId, secret } = decodeToken(created.token);
  // Only the proof for metrics is stored. The secret is discarded, so it grants nothing else.
  write(fileNames.token, `${tokenId}.${signMetricsProof(secret, tokenId)}\n`, 0o600);
  const files = Object.values(fileNames).map(pathOf);
  show(
    session,
    { files, tokenId, expiresAt: created.expiresAt },
    () => `${files.join("\n")}

Put ${fileNames.ca} and ${fileNames.token} beside prometheus.yml, where Prometheus may read them,
and the job of ${fileNames.job} under its scrape_configs.
The token ${tokenId} reads metrics and nothing else, until ${created.expiresAt.slice(0, 10)}.
`,
  );
}

/** Discovery begins with the address that the CLI used, and goes on with the advertised ones. */
async function buildScrapeJob(
  session: Session,
  serverName: string,
  advertised: readonly string[],
): Promise<string> {
  const sources = advertised.slice(0, maxDiscoveryNodes);
  const endpoints = await session.client.call("apiEndpoints", { signal: session.signal });
  const address = await findUsedAddress(session, endpoints);
  if (address === undefined) return formatScrapeJob(serverName, sources);
  const job = formatScrapeJob(serverName, [...new Set([address.used, ...sources])]);
  if (await nodeRespondsAt(session, endpoints, address.advertised)) return job;
  session.note(
    `notice: this host does not reach ${address.advertised}, so the job scrapes that node at ${address.used}. Other nodes are scraped at the addresses that \`skein node ls\` shows.\n`,
  );
  return job + formatRelabelRule(address);
}

/** Discovery returns advertised addresses. This rule replaces that of the connected node. */
function formatRelabelRule({ used, advertised }: UsedAddress): string {
  const pattern = advertised.replaceAll(/[.[\]]/g, "\\$&");
  return `  # Remove this rule if Prometheus reaches ${advertised} itself.
  relabel_configs:
    - source_labels: [__address__]
      regex: ${JSON.stringify(pattern)}
      target_label: __address__
      replacement: ${JSON.stringify(used)}
`;
}

/**
 * Formats the scrape job. Paths are relative to the Prometheus configuration. Version 2.42 needs an
 * explicit `type` in discovery configs. JSON strings are valid YAML.
 */
function formatScrapeJob(serverName: string, addresses: readonly string[]): string {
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
    credentials_file: ${fileNames.token}
  tls_config: &skein_tls
    ca_file: ${fileNames.ca}
    server_name: ${serverName}
  http_sd_configs:
${sources.join("")}`;
}
