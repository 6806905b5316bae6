// Implements `skein notify`. No message repeats a URL, because it may be a credential.

import { readSecretText } from "../../../client/deploy/secrets/read-secret-file.ts";
import { durationLiteral } from "../../../lib/units.ts";
import type { ReceiverSpec } from "../../../model/state/automation/receiver.ts";
import { formatAge, formatTable } from "../../output/table.ts";
import { askHidden } from "../../session/ask-hidden.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDropped, repeatedFlag, singleFlag } from "../../session/confirm-dropped.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { type Session, show } from "../../session/session.ts";

type UrlOptions = { readonly url?: string; readonly urlFile?: string };

type ReceiverOptions = UrlOptions &
  YesFlag & {
    readonly format?: ReceiverSpec["format"];
    readonly severity?: ReceiverSpec["severity"];
    readonly only?: readonly string[];
    readonly namespace?: string;
    readonly to?: readonly string[];
    readonly from?: string;
    readonly username?: string;
    readonly passwordFile?: string;
    readonly bearerFile?: string;
    readonly caFile?: string;
    readonly tls: boolean;
  };

const cancelled = "Cancelled. Nothing is stored.";
const noReceivers = "There are no receivers. See: skein notify add --help";

/** `skein notify add` */
export async function addReceiver(
  session: Session,
  name: string,
  options: ReceiverOptions,
): Promise<void> {
  const { urlFile, passwordFile, bearerFile, caFile, username } = options;
  if ([urlFile, passwordFile, bearerFile, caFile].filter((file) => file === "-").length > 1)
    throw new CliError("usage", "Only one flag can read standard input. Use files for the others.");
  const url = await readUrl(session, options);
  const spec = {
    ...toSpec(url, options),
    ...(caFile && { caCertificate: await readText(session, caFile, "the CA certificate") }),
  };
  await confirmReplacement(session, { name, spec }, options);
  if (username !== undefined) url.username = encodeURIComponent(username);
  if (passwordFile !== undefined || (username !== undefined && url.password === ""))
    url.password = encodeURIComponent(await readPassword(session, url, passwordFile));
  const token = bearerFile && (await readText(session, bearerFile, "the bearer token"));
  const { isNew } = await session.client.call("putReceiver", {
    params: { name },
    body: { spec, url: url.href, token },
    signal: session.signal,
  });
  const scope = spec.namespaces
    ? ` It gets only the alerts of ${spec.namespaces.join(", ")}, and none about nodes or the quorum.`
    : "";
  show(
    session,
    { name, format: spec.format, isNew },
    () =>
      `The receiver ${name} (${spec.format}) is ${isNew ? "added" : "replaced"}.${scope}\nTry it: skein notify test ${name}\n`,
  );
}

/** Adding a colleague with `--to` would otherwise end the mail to everyone else. */
async function confirmReplacement(
  session: Session,
  { name, spec }: { readonly name: string; readonly spec: ReceiverSpec },
  options: ReceiverOptions,
): Promise<void> {
  const { receivers } = await session.client.call("getNotifications", { signal: session.signal });
  const current = receivers.find((each) => each.name === name);
  if (current === undefined) return;
  await confirmDropped(session, options, {
    subject: `the receiver ${name}`,
    before: [
      ...singleFlag("--severity", current.severity === "warning" ? undefined : current.severity),
      ...repeatedFlag("--only", current.namespaces ?? []),
      ...repeatedFlag("--to", current.to),
    ],
    after: [
      ...singleFlag("--severity", options.severity),
      ...repeatedFlag("--only", spec.namespaces),
      ...repeatedFlag("--to", spec.format === "mail" ? spec.to : []),
    ],
  });
}

function toSpec(url: URL, options: ReceiverOptions): ReceiverSpec {
  const { format = inferFormat(url), severity = "warning", only = [], namespace, tls } = options;
  const namespaces = splitLists(only.concat(namespace ?? []));
  const common = { severity, ...(namespaces.length > 0 && { namespaces }) };
  const to = splitLists(options.to ?? []);
  const from = options.from ?? to[0];
  if (format !== "mail") {
    if (from === undefined && tls) return { format, ...common };
    throw new CliError("usage", "--to, --from and --no-tls are for mail. Use an smtp:// URL.");
  }
  if (from === undefined || to.length === 0)
    throw new CliError("usage", "Mail needs a recipient. Add --to ADDRESS");
  return { format, ...common, from, to, ...(!tls && { isPlaintext: true }) };
}

function inferFormat({ protocol, hostname }: URL): ReceiverSpec["format"] {
  if (protocol.startsWith("smtp")) return "mail";
  if (hostname === "hooks.slack.com") return "slack";
  if (/^events(?:\.eu)?\.pagerduty\.com$/.test(hostname)) return "pagerduty";
  return hostname === "ntfy.sh" ? "ntfy" : "json";
}

function splitLists(lists: readonly string[]): string[] {
  return [...new Set(lists.flatMap((list) => list.split(",")).map((each) => each.trim()))];
}

async function readUrl(session: Session, { url, urlFile }: UrlOptions): Promise<URL> {
  if (url === undefined ? !urlFile && !process.stdin.isTTY : urlFile !== undefined)
    throw new CliError("usage", "Give the URL either as an argument or with --url-file FILE");
  const text = urlFile
    ? await readText(session, urlFile, "the URL")
    : (url ?? (await askHidden(session, "URL: ", cancelled)));
  // The parser would join several lines.
  const parsed = /\s/.test(text.trim()) ? null : URL.parse(text);
  if (parsed) return parsed;
  throw new CliError("usage", "The URL is not valid. Write it on one line, as SCHEME://HOST/PATH");
}

async function readPassword(session: Session, url: URL, file: string | undefined): Promise<string> {
  if (url.username === "" || (file === undefined && !process.stdin.isTTY))
    throw new CliError("usage", "A login needs both --username NAME and --password-file FILE");
  if (file !== undefined) return await readText(session, file, "the password");
  return await askHidden(session, "Password: ", cancelled);
}

async function readText(session: Session, file: string, what: string): Promise<string> {
  const content = await readSecretText(session, file, { what, maxBytes: 2 ** 19 });
  const text = content.replace(/\r?\n$/, "");
  if (text !== "") return text;
  const source = file === "-" ? "Standard input" : file;
  throw new CliError("usage", `${source} is empty. Write ${what} to it.`);
}

/** `skein notify ls` */
export async function listReceivers(session: Session): Promise<void> {
  const view = await session.client.call("getNotifications", { signal: session.signal });
  const { receivers, heartbeat } = view;
  show(session, view, () => {
    const table = formatTable(
      ["NAME", "FORMAT", "SEVERITY", "NAMESPACES", "FIRING", "PENDING", "STATUS"],
      receivers.map((each) => [
        each.name,
        each.format,
        each.severity,
        each.namespaces?.join(",") ?? "(all)",
        String(each.firing),
        String(each.pending),
        formatDeliveryStatus(each),
      ]),
    );
    const failures = [...receivers, { name: "The heartbeat", failure: heartbeat?.failure }].map(
      ({ name, failure }) =>
        failure
          ? `${name} has failed for ${formatAge(failure.since, session.now())}: ${failure.error}.\n`
          : "",
    );
    const list = receivers.length > 0 ? table : `${noReceivers}\n`;
    return `${list}\n${describeHeartbeat(heartbeat)}${failures.join("")}`;
  });
}

/** Never `ok`: the cluster records neither successful deliveries nor the results of tests. */
function formatDeliveryStatus({ failure, pending }: { failure: unknown; pending: number }): string {
  if (failure) return "failing";
  return pending > 0 ? "queued" : "idle";
}

/** `skein notify test` */
export async function testReceivers(session: Session, only: string | undefined): Promise<void> {
  const { client, signal } = session;
  const receivers =
    only === undefined
      ? (await client.call("getNotifications", { signal })).receivers
      : [{ name: only }];
  if (receivers.length === 0) throw new CliError("failed", noReceivers);
  const results = await Promise.all(
    receivers.map(({ name }) => client.call("testReceiver", { params: { name }, signal })),
  );
  show(session, results, () =>
    results
      .map(({ name, node, error }) => (error ? "" : `${name} accepted a test from ${node}.\n`))
      .join(""),
  );
  const failures = results.flatMap(({ name, node, error }) =>
    error ? `Cannot notify ${name} from ${node}: ${error}.` : [],
  );
  if (failures.length === 0) return;
  const remedy = "Check the server, or add the receiver again with corrected settings.";
  throw new CliError("failed", [...failures, remedy].join("\n"));
}

/** `skein notify rm` */
export async function removeReceiver(session: Session, name: string): Promise<void> {
  await session.client.call("removeReceiver", { params: { name }, signal: session.signal });
  show(session, { name }, () => `The receiver ${name} is removed.\n`);
}

/** `skein notify heartbeat` */
export async function setHeartbeat(
  session: Session,
  options: UrlOptions & { readonly interval: string; readonly off?: boolean },
): Promise<void> {
  const { client, signal } = session;
  if (options.off) {
    if (options.url ?? options.urlFile)
      throw new CliError("usage", "--off takes no URL. Leave out one of them.");
    await client.call("removeHeartbeat", { signal });
    return show(session, { heartbeat: null }, () => describeHeartbeat(null));
  }
  const intervalMs = parseDurationFlag("--interval", options.interval);
  const { href: url } = await readUrl(session, options);
  await client.call("putHeartbeat", { body: { url, intervalMs }, signal });
  const { heartbeat } = await client.call("getNotifications", { signal });
  show(session, { heartbeat }, () => describeHeartbeat(heartbeat));
}

function describeHeartbeat(heartbeat: { intervalMs: number; isPaused: boolean } | null): string {
  if (heartbeat === null) return "The heartbeat is off.\n";
  if (heartbeat.isPaused)
    return "The heartbeat is paused since this cluster was restored. Resume it with the backups: skein backup --resume\n";
  return `The heartbeat is sent every ${durationLiteral(heartbeat.intervalMs)}.\n`;
}
