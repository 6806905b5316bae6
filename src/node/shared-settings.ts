// Combines this node's flags with the cluster's settings.

import { z } from "zod";
import { Cell, type Logger, messageOf, type ReadableCell } from "../lib/index.ts";
import { writeFileAtomicSync } from "../lib/io/atomic-file.ts";
import { tryReadJson } from "../lib/io/read-file.ts";
import { omitUndefined } from "../lib/omit-undefined.ts";
import {
  clusterSettingsName,
  hiddenPart,
  maxSettingLength,
  settingValuesSchema,
  splitProxyLogin,
  withProxyLogin,
} from "../model/state/automation/cluster-settings.ts";
import { findAutomation } from "../model/state/automation/records.ts";
import { type SettingValues, settingOff } from "../model/state/automation/setting-names.ts";
import type { ClusterState } from "../model/state/index.ts";
import { readSettings, type Settings } from "./settings.ts";

/** The settings that the cluster can supply, as they apply to this node. */
export type SharedSettings = ReturnType<typeof parseValues>;

const savedSchema = z.object({
  clusterId: z.string(),
  /** The log index at which the values were committed. */
  index: z.number(),
  values: settingValuesSchema,
});

type Saved = z.infer<typeof savedSchema>;
type Deps = {
  readonly settings: Settings;
  readonly state: ReadableCell<ClusterState>;
  readonly logger: Logger;
  readonly path: string;
  readonly clusterId: string;
  readonly resources: Pick<AsyncDisposableStack, "defer">;
};

/**
 * Follows the cluster's settings, over which this node's flags take precedence.
 *
 * They are also kept in a file. A daemon configures its proxy before it has replayed the Raft log,
 * and a proxy that has kept serving must not forget whom it trusts in the meantime.
 */
export function followSharedSettings(deps: Deps): ReadableCell<SharedSettings> {
  const { state, path, clusterId, logger } = deps;
  const own = formatValues(deps.settings);
  let saved = loadSaved(deps);
  const shared = new Cell(parseValues({ ...saved.values, ...own }));
  const follow = () => {
    const record = findAutomation(state.get(), "settings", clusterSettingsName.name);
    // The replay of the log passes through values that are older than the file.
    if (record === undefined || record.generation <= saved.index) return;
    saved = { clusterId, index: record.generation, values: record.spec };
    shared.set(parseValues({ ...saved.values, ...own }));
    try {
      writeFileAtomicSync(path, JSON.stringify(saved));
    } catch (error) {
      logger.warn({ path, error: messageOf(error) }, "failed to save the cluster's settings");
    }
  };
  deps.resources.defer(state.subscribe(follow));
  follow();
  return shared;
}

function loadSaved({ path, clusterId, logger }: Deps): Saved {
  const saved = tryReadJson(path, savedSchema, (error) =>
    logger.warn({ path, error: messageOf(error) }, "ignoring the saved settings of the cluster"),
  );
  return saved?.clusterId === clusterId ? saved : { clusterId, index: 0, values: {} };
}

/**
 * Checks values as `skein daemon` checks its flags, and returns them in their stored form.
 * @throws SettingsError
 */
export function normalizeValues(values: SettingValues): SettingValues {
  const { trustedProxy, dnsHookZone } = values;
  const flags = {
    ...values,
    name: "node",
    trustedProxy: trustedProxy?.split(","),
    dnsHookZone: dnsHookZone?.split(","),
  };
  return formatValues(readSettings(omitUndefined(flags), {}));
}

/** This node's flags as the other nodes see them: without a password, and of limited length. */
export function reportOwnValues(settings: Settings): SettingValues {
  const values = { ...formatValues(settings) };
  const { url, login } = splitProxyLogin(values.outboundProxy ?? "");
  if (login !== undefined) values.outboundProxy = withProxyLogin(url, hiddenPart);
  const shorten = (text = "") =>
    text.length <= maxSettingLength
      ? text
      : text.slice(0, maxSettingLength - hiddenPart.length) + hiddenPart;
  return Object.fromEntries(Object.entries(values).map(([name, text]) => [name, shorten(text)]));
}

function formatValues(settings: Settings): SettingValues {
  const formatList = (list: readonly (string | number)[] | undefined) =>
    list && [...new Set(list)].toSorted().join();
  const formatListOrOff = (list: readonly (string | number)[] | undefined) =>
    list?.length === 0 ? settingOff : formatList(list);
  return omitUndefined({
    trustedProxy: formatListOrOff(settings.trustedProxies),
    proxyProtocol: formatListOrOff(settings.proxyProtocolPorts),
    issuer: settings.issuer,
    issuerEmail: settings.issuerEmail,
    issuerEabKid: settings.issuerEabKid,
    issuerEabKeyFile: settings.issuerEabKeyFile,
    issuerProfile: settings.issuerProfile,
    issuerResolver: settings.issuerResolver,
    dnsHook: settings.dnsHook,
    dnsHookZone: formatList(settings.dnsHookZones),
    outboundProxy: settings.outboundProxy,
    outboundNoProxy: formatList(settings.outboundNoProxy) || undefined,
    outboundCaFile: settings.outboundCaFile,
    imageUpdateCheck: settings.imageUpdateCheck === settingOff ? settingOff : undefined,
  });
}

/** Omits the issuer and the check for newer images, which are decided for the whole cluster. */
function parseValues(values: SettingValues) {
  const unlessOff = (text: string | undefined) => (text === settingOff ? undefined : text);
  return {
    trustedProxies: unlessOff(values.trustedProxy)?.split(","),
    proxyProtocolPorts: unlessOff(values.proxyProtocol)?.split(",").map(Number),
    issuerEmail: values.issuerEmail,
    issuerEabKid: values.issuerEabKid,
    issuerEabKeyFile: values.issuerEabKeyFile,
    issuerProfile: values.issuerProfile,
    issuerResolver: values.issuerResolver,
    dnsHook: values.dnsHook,
    dnsHookZones: values.dnsHookZone?.split(","),
    outboundProxy: unlessOff(values.outboundProxy),
    outboundNoProxy: values.outboundNoProxy?.split(","),
    outboundCaFile: values.outboundCaFile,
  };
}
