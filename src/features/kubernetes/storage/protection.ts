// Copies, snapshots and backups, as parameters of a class and as annotations of a volume.

import { z } from "zod";
import { parseDuration } from "../../../lib/units.ts";
import { renderChangedProtection } from "../../../model/spec/diff/render-protection.ts";
import { readInteger } from "../../../model/spec/scalars.ts";
import { keepSyntax, parseKeep } from "../../../model/spec/storage/backup-keep.ts";
import {
  defaultBackup,
  defaultMaxLossMs,
  defaultReplication,
  maxCopies,
} from "../../../model/spec/storage/protection-defaults.ts";
import type {
  BackupCommand,
  BackupSpec,
  CoverageSpec,
  Protection,
  ReplicationSpec,
} from "../../../model/spec/storage/protection-spec.ts";
import {
  findInvalidSettings,
  type ProtectionField,
} from "../../../model/spec/storage/validate-protection.ts";
import { noDataBackupMessage } from "../../../model/state/backups/cluster-backup-warnings.ts";
import { coversData, mayHaveBackups } from "../../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { describeFailover } from "../../../model/state/replication/failover-rules.ts";
import { findStoredValue } from "../../../model/state/secrets/stored-values.ts";
import type { Findings } from "../findings.ts";
import type { RequestContext } from "../resource.ts";

export type Texts = Readonly<Record<string, string>>;

export const annotationPrefix = "skein/";

const keysByField = {
  count: "copies",
  intervalMs: "every",
  failover: "failover",
  maxLossMs: "maxLoss",
  hourly: "snapshots",
  daily: "snapshots",
  weekly: "snapshots",
  repository: "backupTo",
  secret: "backupSecret",
  cron: "backupCron",
  timezone: "backupTimezone",
  keepMs: "backupKeep",
  thinning: "backupKeep",
  stops: "backupStop",
  before: "backupBefore",
  dump: "backupDump",
  container: "backupContainer",
  timeoutMs: "backupTimeout",
  acceptsLive: "backupLive",
} as const satisfies Record<ProtectionField, string>;

type Key = (typeof keysByField)[ProtectionField] | "backup";

export const protectionKeys: readonly string[] = [...new Set(Object.values(keysByField)), "backup"];

/** The keys that refine `backupBefore`. */
const commandKeys = ["backupDump", "backupContainer", "backupTimeout"];
/** On a claim, these also apply to the repository of its volume or class. */
const databaseKeys = ["backupBefore", ...commandKeys, "backupLive"];
/** Without a repository, these adjust the cluster's backup. A claim may have them too. */
export const coverageKeys = [
  "backup",
  "backupCron",
  "backupTimezone",
  "backupStop",
  ...databaseKeys,
];

/** Reads the settings of one object, and reports errors under their paths. */
class Settings {
  readonly values: Texts;
  readonly pathOf: (key: string) => string;
  readonly findings: Findings;

  constructor(values: Texts, pathOf: (key: string) => string, findings: Findings) {
    this.values = values;
    this.pathOf = pathOf;
    this.findings = findings;
  }

  read<Value>(key: Key, parse: (text: string) => Value | undefined, expected: string) {
    const text = this.values[key];
    const value = text === undefined ? undefined : parse(text);
    if (text !== undefined && value === undefined)
      this.findings.invalid(this.pathOf(key), text, `use ${expected}`);
    return value;
  }

  durationMs(key: Key): number | undefined {
    const parse = (text: string) => [parseDuration(text)].find(Number.isSafeInteger);
    return this.read(key, parse, "a duration such as 10s, 5m or 30d");
  }

  choice<const Word extends string>(key: Key, words: readonly Word[]): Word | undefined {
    return this.read(key, (text) => words.find((word) => word === text), words.join(" or "));
  }
}

export function compileClassProtection(parameters: Texts, context: RequestContext): Protection {
  return compile(new Settings(parameters, (key) => `parameters.${key}`, context.findings), context);
}

export function compileVolumeProtection(annotations: Texts, context: RequestContext): Protection {
  const own = Object.entries(annotations).flatMap(([key, text]) =>
    key.startsWith(annotationPrefix) ? [[key.slice(annotationPrefix.length), text]] : [],
  );
  return compile(new Settings(Object.fromEntries(own), annotationPath, context.findings), context);
}

export function annotationPath(key: string): string {
  return `metadata.annotations[${annotationPrefix}${key}]`;
}

function compile(settings: Settings, { findings, view }: RequestContext): Protection {
  const { values, pathOf } = settings;
  const { unknown = [], ...given } = Object.groupBy(Object.keys(values), (key) => {
    if (!protectionKeys.includes(key)) return "unknown";
    return key.startsWith("backup") ? "backup" : "replication";
  });
  // Ignoring a misspelled key would leave data unprotected.
  for (const key of unknown)
    findings.forbidden(pathOf(key), `unknown setting. Use ${protectionKeys.join(", ")}`);
  const replication = given.replication && compileReplication(settings);
  const hasRepository = given.backup?.some((key) => !coverageKeys.includes(key));
  const backup = hasRepository ? compileBackup(settings) : undefined;
  const coverage = hasRepository ? undefined : compileCoverage(settings, view.state);
  for (const { field, problem } of findInvalidSettings({ replication, backup, coverage }))
    findings.forbidden(pathOf(keysByField[field]), `it ${problem}`);
  if (backup && !findStoredValue(view.state, { kind: "secret", name: backup.secret }))
    findings.invalid(
      pathOf("backupSecret"),
      backup.secret,
      "name a secret of the cluster, not a Kubernetes Secret. Create it with: skein secret set NAME FILE",
    );
  if (replication && replication.copies.count > 1)
    findings.warn(
      pathOf("copies"),
      describeFailover(replication, view.log.voters.length, "the pods"),
    );
  return {
    ...(replication && { replication }),
    ...(backup && { backup }),
    ...(coverage && { coverage }),
  };
}

function compileReplication(settings: Settings): ReplicationSpec {
  const { copies, snapshots } = defaultReplication;
  const { values, findings, pathOf } = settings;
  if (!("copies" in values || "snapshots" in values))
    findings.required(pathOf("copies"), 'use "2" for one standby');
  const parseCount = (text: string) => readInteger(text, { minimum: 1, maximum: maxCopies });
  const intervalMs = settings.durationMs("every") ?? copies.intervalMs;
  return {
    copies: {
      count: settings.read("copies", parseCount, `a number from 1 to ${maxCopies}`) ?? copies.count,
      intervalMs,
      failover: settings.choice("failover", ["auto", "manual"]) ?? copies.failover,
      maxLossMs: settings.durationMs("maxLoss") ?? defaultMaxLossMs(intervalMs),
    },
    snapshots: {
      ...snapshots,
      ...settings.read("snapshots", parseRetention, "a list such as hourly=24,daily=7,weekly=4"),
    },
  };
}

function parseRetention(text: string): Readonly<Record<string, number>> | undefined {
  const pairs = text.split(",").map((each) => /^(hourly|daily|weekly)=(\d+)$/.exec(each.trim()));
  if (!pairs.every((each) => each !== null)) return undefined;
  return Object.fromEntries(pairs.map(([, period, count]) => [period, Number(count)]));
}

function compileCoverage(settings: Settings, state: ClusterState): CoverageSpec | undefined {
  const { values, findings, pathOf } = settings;
  const key = coverageKeys.find((candidate) => candidate in values);
  if (key === undefined) return undefined;
  if (settings.choice("backup", ["true", "false"]) === "false") return { isOff: true };
  const mayApply = databaseKeys.includes(key) ? mayHaveBackups(state) : coversData(state);
  if (!mayApply) findings.warn(pathOf(key), noDataBackupMessage);
  const { backupCron: cron, backupTimezone: timezone } = values;
  return { ...(cron && { cron }), ...(timezone && { timezone }), ...compileReading(settings) };
}

/** The keys that say how the files are read. */
function compileReading(settings: Settings): Pick<BackupSpec, "stops" | "before" | "acceptsLive"> {
  const isSet = (key: Key) => settings.choice(key, ["true", "false"]) === "true";
  const before = compileCommand(settings);
  return {
    ...(isSet("backupStop") && { stops: true }),
    ...(before && { before }),
    ...(isSet("backupLive") && { acceptsLive: true }),
  };
}

function compileCommand(settings: Settings): BackupCommand | undefined {
  const { values, findings, pathOf } = settings;
  if (!("backupBefore" in values) && commandKeys.some((key) => key in values))
    findings.required(pathOf("backupBefore"), "the command that writes the dump");
  const command = settings.read(
    "backupBefore",
    parseCommand,
    "a script, or a JSON list of strings",
  );
  if (command === undefined) return undefined;
  const { backupDump: dump, backupContainer: container } = values;
  const timeoutMs = settings.durationMs("backupTimeout");
  return {
    command,
    ...(dump && { dump }),
    ...(container && { container }),
    ...(timeoutMs && { timeoutMs }),
  };
}

/** A JSON list is a program with its arguments, for an image without a shell. */
function parseCommand(text: string): BackupCommand["command"] | undefined {
  if (!/^\s*\[\s*"/.test(text)) return text.trim() || undefined;
  try {
    return z.array(z.string()).parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

function compileBackup(settings: Settings): BackupSpec | undefined {
  const { values, findings, pathOf } = settings;
  const { backupTo: repository, backupSecret: secret, backupCron, backupTimezone } = values;
  if (settings.choice("backup", ["true", "false"]) === "false")
    findings.forbidden(pathOf("backup"), "it contradicts backupTo. Remove one of them");
  if (!repository) findings.required(pathOf("backupTo"), "the address of the repository");
  if (!secret) findings.required(pathOf("backupSecret"), "the secret with its password");
  if (!repository || !secret) return undefined;
  return {
    repository,
    secret,
    cron: backupCron ?? defaultBackup.cron,
    timezone: backupTimezone ?? defaultBackup.timezone,
    keepMs: defaultBackup.keepMs,
    ...settings.read("backupKeep", parseKeep, keepSyntax),
    ...compileReading(settings),
  };
}

/** The annotations that compile to this protection, without those that have their default. */
export function renderProtectionAnnotations(protection: Protection): Texts {
  const { copies, snapshots, backup } = renderChangedProtection(protection);
  const values: Record<Key, unknown> = {
    copies: protection.replication?.copies.count,
    every: copies["every"],
    failover: copies["failover"],
    maxLoss: copies["max_loss"],
    snapshots: Object.entries(snapshots)
      .map((pair) => pair.join("="))
      .join(","),
    backup: protection.coverage?.isOff && "false",
    backupTo: backup["to"],
    backupSecret: backup["secret"],
    backupCron: backup["cron"],
    backupTimezone: backup["timezone"],
    backupKeep: backup["keep"],
    backupStop: backup["stop"],
    backupBefore: Array.isArray(backup["before"])
      ? JSON.stringify(backup["before"])
      : backup["before"],
    backupDump: backup["dump"],
    backupContainer: backup["service"],
    backupTimeout: backup["timeout"],
    backupLive: backup["live"],
  };
  return Object.fromEntries(
    Object.entries(values).flatMap(([key, value]) =>
      value ? [[annotationPrefix + key, `${value}`]] : [],
    ),
  );
}
