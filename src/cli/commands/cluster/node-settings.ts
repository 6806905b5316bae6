// Implements `skein node settings set` and `show`.

import { readFile } from "node:fs/promises";
import type { SettingView } from "../../../api/contract/cluster/settings.ts";
import { messageOf } from "../../../lib/index.ts";
import { decodeText } from "../../../lib/text.ts";
import {
  flagOf,
  type SettingName,
  type SettingValues,
  settingNames,
} from "../../../model/state/automation/setting-names.ts";
import { formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDropped, listFlag } from "../../session/confirm-dropped.ts";
import { type Session, show } from "../../session/session.ts";

type SetFlags = { readonly [Name in SettingName]?: string | readonly string[] } & {
  readonly outboundProxyFile?: string;
} & YesFlag;

/** The settings whose value is a list, which a new value replaces as a whole. */
const listNames: readonly SettingName[] = [
  "trustedProxy",
  "proxyProtocol",
  "dnsHookZone",
  "outboundNoProxy",
];

export async function setSettings(session: Session, flags: SetFlags): Promise<void> {
  const values: { [Name in SettingName]?: string } = {};
  for (const name of settingNames) {
    const given = flags[name];
    if (given !== undefined) values[name] = [given].flat().join();
  }
  if (flags.outboundProxyFile !== undefined) {
    if (values.outboundProxy !== undefined)
      throw new CliError("usage", "Give --outbound-proxy or --outbound-proxy-file, not both.");
    values.outboundProxy = await readProxyFile(flags.outboundProxyFile);
  }
  const changed = settingNames.filter((name) => values[name] !== undefined);
  if (changed.length === 0)
    throw new CliError("usage", "Give a setting to change. See: skein node settings set --help");
  const { client, signal } = session;
  await confirmDroppedEntries(session, flags, values);
  const result = await client.call("changeSettings", { body: { values }, signal });
  const describe = (name: SettingName) =>
    `${values[name] === "" ? "Removed" : "Set"} ${flagOf(name)} for the cluster.\n`;
  show(session, result, () => changed.map(describe).join(""));
  for (const warning of result.warnings) session.note(`warning: ${warning}\n`);
}

async function confirmDroppedEntries(session: Session, flags: YesFlag, values: SettingValues) {
  // An empty value asks for the removal of the whole list.
  const replaced = listNames.filter((name) => values[name] !== undefined && values[name] !== "");
  if (replaced.length === 0) return;
  const views = await session.client.call("listSettings", { signal: session.signal });
  const findStored = (name: SettingName) => views.find((view) => view.name === flagOf(name))?.value;
  await confirmDropped(session, flags, {
    subject: "a list in the cluster's settings",
    before: replaced.flatMap((name) => listFlag(`--${flagOf(name)}`, findStored(name) ?? "")),
    after: replaced.flatMap((name) => listFlag(`--${flagOf(name)}`, values[name])),
  });
}

async function readProxyFile(path: string): Promise<string> {
  const bytes = await readFile(path).catch((error: unknown) => {
    throw new CliError("usage", `--outbound-proxy-file: ${messageOf(error)}. Check the path.`);
  });
  const url = decodeText(bytes, `--outbound-proxy-file: ${path}`).trim();
  if (url !== "") return url;
  throw new CliError("usage", `--outbound-proxy-file: ${path} is empty. Put the URL into it.`);
}

export async function showSettings(session: Session): Promise<void> {
  const settings = await session.client.call("listSettings", { signal: session.signal });
  show(session, settings, formatSettings);
}

function formatSettings(settings: readonly SettingView[]): string {
  const rows = settings.flatMap(({ name, value, adoptedFrom, flags }) => {
    const origin = adoptedFrom.length > 0 ? "the cluster, adopted from flags" : "the cluster";
    const ofNodes = [...Map.groupBy(flags, (flag) => flag.value)].map(([own, group]) => [
      name,
      own,
      `flag on ${group.map(({ node }) => node).join(", ")}`,
    ]);
    return value === null ? ofNodes : [[name, value, origin], ...ofNodes];
  });
  if (rows.length === 0) return "No settings. See: skein node settings set --help\n";
  return formatTable(["SETTING", "VALUE", "SET BY"], rows);
}
