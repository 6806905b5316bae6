// Implements `skein token trust`.

import { durationLiteral, formatDuration } from "../../../lib/units.ts";
import {
  maxExchangedTtlMs,
  type TrustRuleSpec,
} from "../../../model/state/automation/trust-rule.ts";
import { formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import {
  confirmDropped,
  repeatedFlag,
  type Setting,
  singleFlag,
} from "../../session/confirm-dropped.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { type Session, show } from "../../session/session.ts";
import { clientRoles, listCoveredNamespaces, parseRole, resolveNamespaces } from "./token.ts";

type TrustFlags = Parameters<typeof resolveNamespaces>[2] &
  YesFlag & {
    readonly issuer: string;
    readonly clientId?: string;
    readonly clientSecret?: string;
    readonly claim?: readonly string[];
    readonly role: string;
    readonly ttl?: string;
  };

const defaultTtlMs = 3_600_000;

/** `skein token trust set NAME` */
export async function setTrustRule(
  session: Session,
  name: string,
  flags: TrustFlags,
): Promise<void> {
  const { client, signal } = session;
  const { issuer, clientId, clientSecret, claim = [] } = flags;
  const role = parseRole(flags.role, clientRoles);
  const namespaces = resolveNamespaces(session, role, flags);
  const claims = claim.map(parseClaim);
  const ttlMs = flags.ttl === undefined ? defaultTtlMs : parseTtl(flags.ttl);
  const body = { issuer, clientId, clientSecret, claims, role, namespaces, ttlMs };
  const covered = await listCoveredNamespaces(session, flags.namespacePrefix);
  const { fingerprint, rules } = await client.call("listTrustRules", { signal });
  const current = rules.find((rule) => rule.name === name);
  // A rule without a claim or without its namespaces gives more access.
  await confirmDropped(session, flags, {
    subject: `the trust rule ${name}`,
    before: current ? listRuleSettings(current) : [],
    after: [...listRuleSettings(body), ...singleFlag("--ttl", flags.ttl)],
  });
  await client.call("setTrustRule", { params: { name }, body, signal });
  const scope = namespaces?.join(", ") ?? "all namespaces";
  show(
    session,
    { name, ...body, fingerprint },
    () => `trust rule ${name} gives the role ${role} for ${scope}\nfingerprint: ${fingerprint}\n`,
  );
  if (covered.length > 0)
    session.note(
      `warning: the prefix also covers namespaces that exist already: ${covered.join(", ")}. If that is not intended, set the rule again.\n`,
    );
}

function listRuleSettings(rule: TrustRuleSpec): Setting[] {
  const { clientId, clientSecret, claims, namespaces, ttlMs } = rule;
  const required = claims.map(({ name, value }) => `${name}=${value}`);
  return [
    ...singleFlag("--client-id", clientId),
    ...singleFlag("--client-secret", clientSecret),
    ...repeatedFlag("--claim", required),
    ...repeatedFlag("the limit to", namespaces),
    ...singleFlag("--ttl", ttlMs === defaultTtlMs ? undefined : durationLiteral(ttlMs)),
  ];
}

/** `skein token trust ls` */
export async function listTrustRules(session: Session): Promise<void> {
  const view = await session.client.call("listTrustRules", { signal: session.signal });
  const rows = view.rules.map(({ name, issuer, clientId, claims, role, namespaces, ttlMs }) => [
    name,
    role,
    namespaces?.join(",") ?? "all",
    formatDuration(ttlMs),
    issuer,
    clientId ?? "-",
    claims.map((claim) => `${claim.name}=${claim.value}`).join(" "),
  ]);
  const headings = ["NAME", "ROLE", "NAMESPACES", "TTL", "ISSUER", "CLIENT ID", "CLAIMS"];
  show(session, view, () => `${formatTable(headings, rows)}\nfingerprint: ${view.fingerprint}\n`);
}

/** `skein token trust rm NAME` */
export async function removeTrustRule(session: Session, name: string): Promise<void> {
  const { client, signal } = session;
  const result = await client.call("removeTrustRule", { params: { name }, signal });
  show(session, result, () => `removed trust rule ${name}, and ended its tokens\n`);
}

function parseClaim(text: string) {
  const [, name, value] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (name !== undefined && value !== undefined) return { name, value };
  throw new CliError("usage", `--claim "${text}" is invalid. Write NAME=VALUE, as in groups=ops`);
}

function parseTtl(text: string): number {
  const ttlMs = parseDurationFlag("--ttl", text);
  if (ttlMs >= 1_000 && ttlMs <= maxExchangedTtlMs) return ttlMs;
  throw new CliError(
    "usage",
    `--ttl takes a duration from 1s to ${formatDuration(maxExchangedTtlMs)}, not "${text}". Write for example 1h`,
  );
}
