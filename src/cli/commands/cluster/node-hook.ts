// Implements `skein node hook set`, `show` and `rm`.

import type { NodeHookView } from "../../../api/contract/cluster/capacity.ts";
import { pluralize } from "../../../lib/index.ts";
import { durationLiteral, formatBytes, formatCpus } from "../../../lib/units.ts";
import { nodeHookSchemas } from "../../../model/state/automation/node-hook.ts";
import { type DetailRows, formatDetails, formatTable } from "../../output/table.ts";
import { CliError, ignoreNotFound } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDropped, type Setting, singleFlag } from "../../session/confirm-dropped.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { type Session, show } from "../../session/session.ts";
import { formatHookTarget, parseHook, readHookToken } from "./hook-flags.ts";

const defaults = { maxNodes: "3", addAfter: "30s", removeAfter: "10m", joinTimeout: "15m" };

type SetFlags = Readonly<Partial<typeof defaults>> & YesFlag & { readonly hookTokenFile?: string };
type Spec = NodeHookView["spec"];

const { shape } = nodeHookSchemas.spec;

export async function setNodeHook(
  session: Session,
  words: readonly string[],
  flags: SetFlags,
): Promise<void> {
  const spec = { hook: parseHook(words), ...parseLimits(flags) };
  const body = { spec, token: await readHookToken(session, spec.hook, flags.hookTokenFile) };
  const { client, signal } = session;
  const current = await client.call("getNodeHook", { signal }).catch(ignoreNotFound);
  await confirmDropped(session, flags, {
    subject: "the settings of the node hook",
    before: current ? listChosenLimits(current.spec) : [],
    after: [
      ...singleFlag("--max-nodes", flags.maxNodes),
      ...singleFlag("--add-after", flags.addAfter),
      ...singleFlag("--remove-after", flags.removeAfter),
      ...singleFlag("--join-timeout", flags.joinTimeout),
    ],
  });
  const result = await client.call("setNodeHook", { body, signal });
  show(
    session,
    result,
    () => `The hook may add ${pluralize(spec.maxNodes, "node")}. See: skein node hook show\n`,
  );
  if ("command" in spec.hook)
    session.note(
      `notice: any node may become the leader, so install ${words[0]} on all, including added ones\n`,
    );
  else if (spec.hook.url.startsWith("http:"))
    session.note(
      "warning: join tokens are sent unencrypted; use https outside a private network\n",
    );
}

/** The flags whose values differ from the defaults, to which an omitted flag returns. */
function listChosenLimits(spec: Spec): readonly Setting[] {
  const byDefault = parseLimits({});
  const describe = (flag: string, key: keyof typeof byDefault, format: (n: number) => string) =>
    spec[key] === byDefault[key] ? [] : singleFlag(flag, format(spec[key]));
  return [
    ...describe("--max-nodes", "maxNodes", String),
    ...describe("--add-after", "addAfterMs", durationLiteral),
    ...describe("--remove-after", "removeAfterMs", durationLiteral),
    ...describe("--join-timeout", "joinTimeoutMs", durationLiteral),
  ];
}

function parseLimits(flags: SetFlags): Omit<Spec, "hook"> {
  const { maxNodes, addAfter, removeAfter, joinTimeout } = { ...defaults, ...flags };
  if (!/^\d+$/.test(maxNodes) || !shape.maxNodes.safeParse(Number(maxNodes)).success)
    throw new CliError("usage", `--max-nodes is "${maxNodes}". Give a number from 0 to 100.`);
  return {
    maxNodes: Number(maxNodes),
    addAfterMs: parseDelay("--add-after", addAfter),
    removeAfterMs: parseDelay("--remove-after", removeAfter),
    joinTimeoutMs: parseDelay("--join-timeout", joinTimeout),
  };
}

function parseDelay(flag: string, text: string): number {
  const ms = parseDurationFlag(flag, text);
  if (shape.addAfterMs.safeParse(ms).success) return ms;
  throw new CliError("usage", `${flag} is ${text}. Give a duration from one second to seven days.`);
}

export async function showNodeHook(session: Session): Promise<void> {
  show(session, await session.client.call("getNodeHook", { signal: session.signal }), formatHook);
}

function formatHook({ spec, isPaused, request, backoff, error, nodes }: NodeHookView): string {
  const rows: DetailRows = [
    ["hook", formatHookTarget(spec.hook)],
    ...(isPaused
      ? [
          [
            "paused",
            "since the restore. Resume it with the backups: skein backup --resume",
          ] as const,
        ]
      : []),
    ["added nodes", `${nodes.length} of at most ${spec.maxNodes}`],
    ["add after", durationLiteral(spec.addAfterMs)],
    ["remove after", durationLiteral(spec.removeAfterMs)],
    ["join timeout", durationLiteral(spec.joinTimeoutMs)],
    ["request", request ? formatRequest(request) : "none"],
    ...(backoff ? [["backoff", `until ${backoff.until}: ${backoff.reason}`] as const] : []),
    ...(error ? [["error", error] as const] : []),
  ];
  const table = formatTable(
    ["NODE", "REQUEST", "STATE", "REASON"],
    nodes.map(({ name, requestId, state, reason }) => [name, requestId, state, reason]),
  );
  return formatDetails(rows, 14) + (nodes.length === 0 ? "" : `\n${table}`);
}

function formatRequest({ id, shortage, expiresAt }: NonNullable<NodeHookView["request"]>): string {
  const { tasks, cpuMillis, memoryBytes } = shortage;
  return `${id} for ${pluralize(tasks, "task")} (${formatCpus(cpuMillis)}, ${formatBytes(memoryBytes)}), expires ${expiresAt}`;
}

export async function removeNodeHook(session: Session): Promise<void> {
  const result = await session.client.call("removeNodeHook", { signal: session.signal });
  const kept = result.nodes.length === 0 ? "" : ` Its nodes stay: ${result.nodes.join(", ")}`;
  show(session, result, () => `Removed the node hook.${kept}\n`);
  for (const id of result.abandoned)
    session.note(`warning: the host of request ${id} may still exist; delete it yourself\n`);
}
