// Implements `skein source ls`, `status`, `diff` and `key`.

import type { SourceView } from "../../../api/contract/workloads/sources.ts";
import { describeRef, shortCommit } from "../../../lib/git-names.ts";
import { formatReleaseOutcome } from "../../../lib/release-outcome.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { type DetailRows, formatAge, formatDetails, formatTable } from "../../output/table.ts";
import { exitCode } from "../../session/exit-code.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import { type Session, show } from "../../session/session.ts";

const maxStatusRows = 5;

export async function listSources(session: Session): Promise<void> {
  const all = await session.client.call("listSources", { signal: session.signal });
  const sources = all.filter(({ namespace }) => namespace === (session.namespace ?? namespace));
  show(session, sources, () =>
    formatTable(
      [
        "NAME",
        "STATUS",
        "ROLLOUT",
        "COMMIT",
        "SYNCED",
        "FOLLOWS",
        "PATH",
        "REPOSITORY",
        "NAMESPACE",
      ],
      sources.map(({ namespace, name, phase, rollout, synced, ref, path, url }) => [
        name,
        toWords(phase),
        synced ? rollout.state : "-",
        synced ? shortCommit(synced.commit) : "-",
        synced ? formatAge(synced.at, session.now()) : "-",
        describeRef(ref),
        path,
        url,
        namespace,
      ]),
    ),
  );
}

/** The rows of `skein status`. Sources that are not synced come first. */
export async function fetchStatusRows({ client, signal }: Session): Promise<DetailRows> {
  const sources = await client.call("listSources", { signal });
  const lines = sources
    .toSorted((a, b) => Number(a.phase === "synced") - Number(b.phase === "synced"))
    .slice(0, maxStatusRows)
    .map(({ name, phase, synced }) => `${name}: ${toWords(phase)}, commit ${formatCommit(synced)}`);
  const more = sources.length - lines.length;
  return toRows("sources", more > 0 ? [...lines, `and ${more} more. See: skein source ls`] : lines);
}

function toRows(label: string, lines: readonly string[] = []): DetailRows {
  return lines.map((line, i) => [i === 0 ? label : "", line]);
}

export async function showSource(session: Session, name: string): Promise<void> {
  const { client, signal, now } = session;
  const source = await client.call("getSource", { params: { namespace: name }, signal });
  show(session, source, () => formatSource(source, now()) + formatHistory(source, now()));
}

function formatSource(source: SourceView, nowMs: number): string {
  const { synced, rollout, attemptedCommit, awaitedMigration, error, prunes, selfHeals } = source;
  return formatDetails(
    [
      ["repository", source.url],
      ["follows", `${describeRef(source.ref)}, polled every ${formatSeconds(source.intervalMs)}`],
      ["path", source.path],
      ["namespace", source.namespace],
      ...toRows("allowed", source.allowsCluster ? ["the whole cluster"] : source.allowedNamespaces),
      ...toRows("age keys", source.ageRecipients),
      ...toRows("release", source.release ? [source.release] : []),
      ...toRows("chart hosts", source.chartHosts),
      ...toRows("webhooks", source.webhookHost ? [source.webhookHost] : []),
      ...toRows("manifests", source.files),
      ...toRows("profiles", source.profiles),
      ...toRows("variables", source.variables),
      ["prune", prunes ? "on" : "off"],
      ["self-heal", selfHeals ? "on" : "off"],
      ["builds", source.allowsBuilds ? "allowed" : "not allowed"],
      ["status", toWords(source.phase)],
      ["commit", formatCommit(synced)],
      ...toRows("synced", synced ? [`${formatAge(synced.at, nowMs)} ago`] : []),
      ...toRows(
        "rollout",
        synced
          ? [
              rollout.release
                ? `${rollout.state} (${formatReleaseOutcome(rollout.release)})`
                : rollout.state,
              ...rollout.incomplete.map(({ resource, reason }) => `${resource}: ${reason}`),
            ]
          : [],
      ),
      ...toRows("attempted", attemptedCommit ? [shortCommit(attemptedCommit)] : []),
      ...toRows("waits for", awaitedMigration ? [`the migration ${awaitedMigration}`] : []),
      ...toRows("error", error?.message.split("\n") ?? []),
      ...toRows(
        "drift",
        source.drift.map(({ resource, kind }) => `${resource}: ${toWords(kind)}`),
      ),
      ...toRows(
        "not pruned",
        source.pruning?.map(
          ({ resource, state, failedSource }) =>
            `${resource}: ${toWords(state)}${failedSource ? ` of the source ${failedSource}` : ""}`,
        ),
      ),
      ...toRows(
        "warnings",
        source.warnings.map(({ message }) => message),
      ),
    ],
    12,
  );
}

function formatHistory({ history }: SourceView, nowMs: number): string {
  if (history.length === 0) return "";
  const rows = history.map((each) => [
    formatAge(each.at, nowMs),
    formatCommit(each),
    each.trigger,
    asUserText(each.changes.join(", ")),
  ]);
  return `\n${formatTable(["AGE", "COMMIT", "TRIGGER", "CHANGES"], rows)}`;
}

export function formatCommit(sync: SourceView["synced"]): string {
  return sync ? `${shortCommit(sync.commit)} ${asUserText(sync.subject)}` : "none";
}

function toWords(code: string): string {
  return code.replaceAll("_", " ");
}

export async function diffSource(
  session: Session,
  name: string,
  flags: { readonly exitCode?: boolean },
): Promise<void> {
  const diff = await session.client.call("diffSource", {
    params: { namespace: name },
    signal: session.signal,
  });
  for (const warning of diff.warnings) session.note(`warning: ${warning}\n`);
  const lines = diff.changes.flatMap(({ action, resource, details }) => [
    `${action} ${resource}`,
    ...details.map((line) => `  ${asUserText(line)}`),
  ]);
  show(
    session,
    diff,
    () => `commit ${shortCommit(diff.commit)}\n${lines.join("\n") || "no changes"}\n`,
  );
  if (flags.exitCode && lines.length > 0) session.setExitCode(exitCode.changes);
}

export async function showAgeKey(session: Session, namespace = session.namespace): Promise<void> {
  const key = await session.client.call("getAgeRecipient", {
    query: { namespace },
    signal: session.signal,
  });
  show(session, key, ({ recipient }) => `${recipient}\n`);
}
