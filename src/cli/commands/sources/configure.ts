// Implements `skein source add` and `skein source set`.

import type { SourceView } from "../../../api/contract/workloads/sources.ts";
import { readSecretText } from "../../../client/deploy/secrets/read-secret-file.ts";
import { describeRef } from "../../../lib/git-names.ts";
import { CliError } from "../../session/cli-error.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { parseEnvFlags } from "../../session/env-flags.ts";
import type { Session } from "../../session/session.ts";
import { findUsedAddress } from "../../session/used-address.ts";
import { followSync, type WaitFlags } from "./follow-sync.ts";

type Flags = WaitFlags & {
  /** Only `-n` counts, since SKEIN_NAMESPACE is not visible on the command line. */
  readonly namespace?: string;
  readonly allowNamespace?: string[];
  readonly allowCluster?: boolean;
  readonly allowPlaintext?: boolean;
  readonly ageKeyFile?: string;
  readonly release?: string;
  readonly chartHost?: string[];
  readonly webhookHost?: string;
  readonly branch?: string;
  readonly tag?: string;
  readonly path?: string;
  readonly manifest?: string[];
  readonly profile?: string[];
  readonly env?: readonly string[];
  readonly values?: string;
  readonly username?: string;
  readonly passwordFile?: string;
  readonly caFile?: string;
  readonly sshKey?: string;
  readonly knownHosts?: string;
  readonly webhookSecretFile?: string;
  readonly interval?: string;
  readonly prune?: boolean;
  readonly selfHeal?: boolean;
  readonly allowBuilds?: boolean;
};

export async function addSource(
  session: Session,
  name: string,
  url: string,
  flags: Flags & { readonly replace?: boolean },
): Promise<void> {
  const sources = await session.client.call("listSources", { signal: session.signal });
  const old = sources.find((each) => each.name === name);
  if (old?.synced && !flags.replace && (old.url !== url || old.path !== (flags.path ?? ".")))
    throw new CliError(
      "conflict",
      `The source ${name} already follows ${old.url}, path ${old.path}. Choose another name, or add --replace, which also prunes what only the old source declares.`,
    );
  await setSource(session, name, { ...flags, url });
}

export async function setSource(
  session: Session,
  name: string,
  flags: Flags & { readonly url?: string },
): Promise<void> {
  const { client, signal } = session;
  const read = async (file: string | undefined, what: string, { isVerbatim = false } = {}) =>
    file && (await readSecretText(session, file, { what, maxBytes: 64 * 1024, isVerbatim }));
  const settings = {
    url: flags.url,
    ref: flags.tag ? `refs/tags/${flags.tag}` : flags.branch && `refs/heads/${flags.branch}`,
    path: flags.path,
    files: flags.manifest,
    profiles: flags.profile,
    variables: flags.env && parseEnvFlags(flags.env, session),
    // The release's digest covers this text, so dropping its byte order mark would upgrade it.
    helmValues: await read(flags.values, "the Helm values", { isVerbatim: true }),
    knownHosts: await read(flags.knownHosts, "the host key"),
    caCertificate: await read(flags.caFile, "the certificate authority"),
    intervalMs: flags.interval === undefined ? undefined : parseInterval(flags.interval),
    prunes: flags.prune,
    selfHeals: flags.selfHeal,
    allowsBuilds: flags.allowBuilds,
    namespace: flags.namespace === name ? undefined : flags.namespace,
    // An empty value clears a list.
    allowedNamespaces: flags.allowNamespace?.filter(Boolean),
    chartHosts: flags.chartHost?.filter(Boolean),
    allowsCluster: flags.allowCluster,
    refusesPlaintext: flags.allowPlaintext === undefined ? undefined : !flags.allowPlaintext,
    release: flags.release,
    webhookHost: flags.webhookHost,
  };
  const credentials = {
    username: flags.username,
    password: (await read(flags.passwordFile, "the password"))?.replace(/\r?\n$/, ""),
    ageKeys: await read(flags.ageKeyFile, "the age key"),
    sshKey: await read(flags.sshKey, "the SSH key"),
    webhookSecret: (await read(flags.webhookSecretFile, "the webhook secret"))?.trim(),
  };
  await followSync(session, flags, async () => {
    const body = { settings, credentials };
    const source = await client.call("putSource", { params: { namespace: name }, body, signal });
    session.note(`${name} follows ${describeRef(source.ref)} of ${source.url}\n`);
    if (credentials.webhookSecret || flags.webhookHost) await noteWebhookUrl(session, source);
    return source;
  });
}

function parseInterval(text: string): number {
  const ms = Math.round(parseDurationFlag("--interval", text));
  if (ms >= 1_000 && ms <= 86_400_000) return ms;
  throw new CliError("usage", `--interval ${text} is out of range. Use 1s to 24h.`);
}

async function noteWebhookUrl(session: Session, source: SourceView): Promise<void> {
  const { note } = session;
  const path = `/v1/sources/${source.name}/webhook`;
  if (source.webhookHost) return note(`webhook URL: https://${source.webhookHost}${path}\n`);
  const endpoints = await session.client.call("apiEndpoints", { signal: session.signal });
  const address = (await findUsedAddress(session, endpoints))?.used ?? endpoints.nodes[0]?.address;
  note(`webhook URL, on any node: https://${address}${path}\n`);
}
