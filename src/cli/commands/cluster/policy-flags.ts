// Converts between the flags of `skein policy set` and a policy.

import { durationLiteral } from "../../../lib/units.ts";
import { splitShellWords } from "../../../model/spec/scalars.ts";
import type { PolicySpec } from "../../../model/state/automation/policy.ts";
import { CliError } from "../../session/cli-error.ts";
import { repeatedFlag, type Setting, singleFlag } from "../../session/confirm-dropped.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import type { Session } from "../../session/session.ts";
import { readGivenFiles } from "../../session/text-file.ts";
import { formatHookTarget } from "./hook-flags.ts";

export type PolicyFlags = {
  readonly mode?: PolicySpec["mode"];
  readonly exempt?: readonly string[];
  readonly registry?: readonly string[];
  readonly denyPrivileged?: true;
  readonly denyHostMounts?: true;
  readonly requireNonRoot?: true;
  readonly requireLimits?: readonly string[];
  readonly cosignKey?: readonly string[];
  readonly cosignIdentity?: readonly string[];
  readonly cosignIssuer?: string;
  readonly signedImages?: readonly string[];
  readonly scanner?: string;
  readonly scannerTokenFile?: string;
  readonly scannerTimeout?: string;
  readonly scannerReadsSpec?: true;
  readonly rescan?: string;
};

export async function parsePolicyFlags(session: Session, flags: PolicyFlags) {
  checkCombinations(flags);
  const { mode = "enforce", rescan, scannerTokenFile } = flags;
  const spec: PolicySpec = {
    mode,
    namespace: session.namespace,
    exemptNamespaces: splitLists(flags.exempt),
    registries: splitLists(flags.registry),
    deniesPrivileged: flags.denyPrivileged,
    deniesHostMounts: flags.denyHostMounts,
    requiresNonRoot: flags.requireNonRoot,
    requiredLimits: splitLists(flags.requireLimits)?.map(parseLimit),
    signature: await parseSignature(session, flags),
    scanner: parseScanner(flags),
    rescanMs: rescan === undefined ? undefined : parseDurationFlag("--rescan", rescan),
  };
  const [token] = await readGivenFiles(session, scannerTokenFile ? [scannerTokenFile] : []);
  return { spec, scannerToken: token?.text.trim() };
}

/** The flags that would set this policy. Defaults are left out. */
export function listPolicySettings(spec: PolicySpec): readonly Setting[] {
  const { signature, scanner } = spec;
  const scope = spec.namespace === undefined ? "all namespaces (no -n)" : `-n ${spec.namespace}`;
  const formatDuration = (ms: number | undefined) =>
    ms === undefined ? undefined : durationLiteral(ms);
  return [
    { key: scope, text: scope },
    ...singleFlag("--mode", spec.mode === "warn" ? spec.mode : undefined),
    ...repeatedFlag("--exempt", spec.exemptNamespaces),
    ...repeatedFlag("--registry", spec.registries),
    ...singleFlag("--deny-privileged", spec.deniesPrivileged),
    ...singleFlag("--deny-host-mounts", spec.deniesHostMounts),
    ...singleFlag("--require-non-root", spec.requiresNonRoot),
    ...repeatedFlag("--require-limits", spec.requiredLimits),
    ...repeatedFlag("--cosign-key", signature?.keys.map(describePublicKey)),
    ...repeatedFlag(
      "--cosign-identity",
      signature?.identities.map(({ subject }) => subject),
    ),
    ...singleFlag("--cosign-issuer", signature?.identities[0]?.issuer),
    ...repeatedFlag("--signed-images", signature?.images),
    ...singleFlag("--scanner", scanner && formatHookTarget(scanner.hook)),
    ...singleFlag("--scanner-timeout", formatDuration(scanner?.timeoutMs)),
    ...singleFlag("--scanner-reads-spec", scanner?.readsSpec),
    ...singleFlag("--rescan", formatDuration(spec.rescanMs)),
  ];
}

/** The name of its file is not stored, and keys of one type all begin alike. */
function describePublicKey(pem: string): string {
  const base64 = pem.replaceAll(/-----[A-Z ]+-----|\s/g, "");
  return `(the key that ends with ${base64.slice(-20)})`;
}

function checkCombinations(flags: PolicyFlags): void {
  const { cosignKey, cosignIdentity, cosignIssuer, scanner } = flags;
  const signer = cosignKey ?? cosignIdentity;
  for (const [flag, value, other, otherValue] of [
    ["--cosign-identity", cosignIdentity, "--cosign-issuer", cosignIssuer],
    ["--cosign-issuer", cosignIssuer, "--cosign-identity", cosignIdentity],
    ["--signed-images", flags.signedImages, "--cosign-key or --cosign-identity", signer],
    [
      "--scanner-token-file",
      flags.scannerTokenFile,
      "--scanner URL",
      /^https?:/.test(scanner ?? ""),
    ],
    ["--scanner-timeout", flags.scannerTimeout, "--scanner", scanner],
    ["--scanner-reads-spec", flags.scannerReadsSpec, "--scanner", scanner],
    ["--rescan", flags.rescan, "--scanner or --cosign-key", scanner ?? signer],
  ] as const) {
    if (value && !otherValue)
      throw new CliError("usage", `${flag} cannot be used alone. Add ${other}.`);
  }
}

function splitLists(lists: readonly string[] | undefined): string[] | undefined {
  return lists && [...new Set(lists.flatMap((each) => each.split(",")).map((each) => each.trim()))];
}

function parseLimit(text: string) {
  if (text === "cpu" || text === "memory") return text;
  throw new CliError(
    "usage",
    `"${text}" in --require-limits is not a limit. Use cpu, memory or cpu,memory.`,
  );
}

async function parseSignature(
  session: Session,
  flags: PolicyFlags,
): Promise<PolicySpec["signature"]> {
  const { cosignKey = [], cosignIdentity = [], cosignIssuer: issuer = "" } = flags;
  if (cosignKey.length + cosignIdentity.length === 0) return undefined;
  const files = await readGivenFiles(session, cosignKey);
  // A private key must not leave this host.
  const wrong = files.find(
    ({ text }) => !text.includes("PUBLIC KEY") || text.includes("PRIVATE KEY"),
  );
  if (wrong)
    throw new CliError(
      "usage",
      `${wrong.name} is not a public key. Pass the cosign.pub of your key pair to --cosign-key.`,
    );
  return {
    keys: files.map(({ text }) => text),
    identities: cosignIdentity.map((subject) => ({ issuer, subject })),
    images: splitLists(flags.signedImages),
  };
}

function parseScanner({
  scanner,
  scannerTimeout,
  scannerReadsSpec,
}: PolicyFlags): PolicySpec["scanner"] {
  if (scanner === undefined) return undefined;
  return {
    hook: parseHook(scanner),
    timeoutMs:
      scannerTimeout === undefined
        ? undefined
        : parseDurationFlag("--scanner-timeout", scannerTimeout),
    readsSpec: scannerReadsSpec,
  };
}

function parseHook(text: string) {
  if (/^https?:\/\//.test(text)) return { url: text };
  const words = splitShellWords(text);
  if (words?.length) return { command: [...words] };
  throw new CliError(
    "usage",
    `--scanner "${text}" is neither a command nor a URL. Check its quotes.`,
  );
}
