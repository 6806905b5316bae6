// Implements `skein node address set`, `show` and `rm`.

import type { PublicAddressView } from "../../../api/contract/network/public-address.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import {
  addressConstraintSchema,
  ipAddressSchema,
} from "../../../model/state/automation/public-address.ts";
import { formatDetails, formatTable } from "../../output/table.ts";
import { CliError, ignoreNotFound } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive } from "../../session/confirm-destructive.ts";
import { confirmDropped, repeatedFlag, singleFlag } from "../../session/confirm-dropped.ts";
import { type Session, show } from "../../session/session.ts";
import { formatHookTarget, parseHook, readHookToken } from "./hook-flags.ts";

/** Longer than one call of the hook may take. */
const holderTimeoutMs = 40_000;
const pollMs = 250;

type SetFlags = YesFlag & {
  readonly constraint?: readonly string[];
  readonly hook?: readonly string[];
  readonly hookTokenFile?: string;
};

export async function setAddress(
  session: Session,
  address: string | undefined,
  flags: SetFlags,
): Promise<void> {
  if (address === undefined && flags.hook === undefined)
    throw new CliError("usage", "Give an unused IP address in the nodes' subnet, or --hook.");
  if (address !== undefined && !ipAddressSchema.safeParse(address).success) {
    const message = `"${address}" is not an IP address. Give one such as 192.0.2.100, without a prefix length.`;
    throw new CliError("usage", message);
  }
  const hook = flags.hook && parseHook(flags.hook);
  const spec = { address, hook, constraints: (flags.constraint ?? []).map(parseConstraint) };
  const body = { spec, token: await readHookToken(session, hook, flags.hookTokenFile) };
  const { client, signal } = session;
  const current = await client.call("getPublicAddress", { signal }).catch(ignoreNotFound);
  await confirmDropped(session, flags, {
    subject: "the settings of the public address",
    before: current ? listAddressSettings(current) : [],
    after: listAddressSettings(spec),
  });
  const { warnings } = await client.call("setPublicAddress", { body, signal });
  for (const warning of warnings) session.note(`warning: ${warning}\n`);
  if (hook && "command" in hook)
    session.note(`notice: any node may become the leader, so install ${hook.command[0]} on all\n`);
  show(session, await awaitHolder(session), formatOutcome);
}

function listAddressSettings({
  address,
  hook,
  constraints,
}: Pick<PublicAddressView, "address" | "hook" | "constraints">) {
  const expressions = constraints.map(({ key, operator, value }) => `${key}${operator}${value}`);
  return [
    ...singleFlag("the address", address),
    ...singleFlag("--hook", hook && formatHookTarget(hook)),
    ...repeatedFlag("--constraint", expressions),
  ];
}

function parseConstraint(text: string): PublicAddressView["constraints"][number] {
  const [, key, operator, value] = /^([^\s=!]+)\s*(==|!=)\s*(.+)$/.exec(text.trim()) ?? [];
  const parsed = addressConstraintSchema.safeParse({ key, operator, value });
  if (parsed.success) return parsed.data;
  throw new CliError(
    "usage",
    `--constraint is "${text}". Compare node.labels.NAME, node.hostname or node.id with == or !=.`,
  );
}

async function awaitHolder({ client, signal }: Session): Promise<PublicAddressView> {
  const endMs = clock.monotonic() + holderTimeoutMs;
  for (;;) {
    const view = await client.call("getPublicAddress", { signal });
    if (view.holders.length === 1) return view;
    if (view.error !== undefined) {
      const message = `The hook is set, but has failed: ${view.error}\nFix it; the leader keeps retrying.`;
      throw new CliError("failed", message);
    }
    if (clock.monotonic() >= endMs) {
      const message = `The address is set, but ${view.holders.length} nodes hold it. See: skein status`;
      throw new CliError("failed", message);
    }
    await clock.sleep(pollMs, { signal });
  }
}

function formatOutcome({ address, holders, nodes }: PublicAddressView): string {
  const ready = nodes.filter(({ isReady }) => isReady).map(({ name }) => name);
  const outcome = address ? `${holders.join()} holds ${address}` : "The hook has succeeded";
  return `${outcome}. Ready nodes: ${ready.join(", ") || "none"}\n`;
}

export async function showAddress(session: Session): Promise<void> {
  const view = await session.client.call("getPublicAddress", { signal: session.signal });
  show(session, view, formatAddress);
}

function formatAddress(view: PublicAddressView): string {
  const { address, hook, holders, error } = view;
  const rows: [string, string][] = [];
  if (address) rows.push(["address", address]);
  if (hook) rows.push(["hook", formatHookTarget(hook)]);
  for (const { key, operator, value } of view.constraints)
    rows.push(["constraint", `${key}${operator}${value}`]);
  if (view.isSuspended)
    rows.push(["suspended", "since the restore. Set it again once the original cluster is gone"]);
  else rows.push([address ? "holder" : "preferred", holders.join(", ") || "none"]);
  if (error) rows.push(["error", error]);
  const table = formatTable(
    ["NODE", "ADDRESS", "READINESS", "PROBLEM"],
    view.nodes.map((node) => [node.name, node.address, node.readiness, node.problem ?? ""]),
  );
  return `${formatDetails(rows, 12)}\n${table}`;
}

export async function removeAddress(session: Session, flags: YesFlag): Promise<void> {
  await confirmDestructive(session, flags, "removes", async () => {
    const view = await session.client.call("getPublicAddress", { signal: session.signal });
    if (view.isSuspended) return [];
    return view.hook
      ? ["the address hook; clients will no longer be directed away from a failed node"]
      : [`the floating address ${view.address}; clients can no longer connect to it`];
  });
  const result = await session.client.call("removePublicAddress", { signal: session.signal });
  show(session, result, () => "Removed the public address.\n");
  for (const warning of result.warnings) session.note(`warning: ${warning}\n`);
}
