// Runs cosign or the scanner on one image.

import { z } from "zod";
import { maskSpecValues } from "../../../../api/server/rbac/mask-spec.ts";
import { type Abortable, deadline, messageOf } from "../../../../lib/index.ts";
import { callHook } from "../../../../lib/io/call-hook.ts";
import { type RegistryLogin, registryOf } from "../../../../model/spec/images/registry-login.ts";
import {
  isImageName,
  isPinned,
  parseImageFingerprint,
  repositoryOf,
  type ServiceSpec,
} from "../../../../model/spec/index.ts";
import { defaultScanTimeoutMs } from "../../../../model/state/automation/image-checks.ts";
import { nodeName } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { type ImageCheck, type Policy, unavailable, type Verdict } from "../image-check.ts";
import { findOnlineOnlyVersion, verifySignature } from "./cosign.ts";
import { findMissingProgram } from "./missing-programs.ts";
import { openWorkspace } from "./workspace.ts";

/** What other features provide. */
export type CheckSources = {
  readonly openLogins: (
    image: string,
    spec: ServiceSpec,
    options: Abortable,
  ) => Promise<readonly RegistryLogin[]>;
  readonly exportImage: (
    image: string,
    options: Abortable,
  ) => Promise<Disposable & { readonly read: () => AsyncIterable<Uint8Array> }>;
  readonly openCredentials: (policy: Policy) => Readonly<Record<string, string | undefined>>;
};

type Deps = CheckSources &
  Pick<NodeContext, "self" | "state" | "clock"> & {
    readonly runtime: Pick<NodeContext["runtime"], "isInsecureRegistry">;
    /** The programs' home directory. */
    readonly home: string;
  };

const cosignTimeoutMs = 60_000;
const versionTimeoutMs = 5_000;
const maxQuoteLength = 500;
const responseSchema = z.object({ allow: z.boolean(), reasons: z.array(z.string()).nullish() });

/** Throws only if aborted. */
export async function runCheck(
  deps: Deps,
  check: ImageCheck,
  { signal }: Abortable,
): Promise<Verdict> {
  const { image, kind, policy } = check;
  if (!isImageName(image) || !isPinned(image))
    return unavailable(
      "its digest is unknown",
      "Check that its registry responds, or write it as NAME@sha256:DIGEST.",
    );
  if (kind === "signature" && isBuilt(image)) {
    const cause = "it does not come from a registry, so it has no signature";
    return { outcome: "denied", cause, remedy: "Push it to a registry, and sign it with cosign." };
  }
  const node = nodeName(deps.state.get(), deps.self);
  const missing = findMissingProgram(policy, kind);
  if (missing !== undefined)
    return unavailable(
      `${missing} is missing or not executable on ${node}`,
      "Install it on every voter.",
    );
  using limit = deadline(deps.clock, { timeoutMs: timeoutMsOf(check), signal });
  try {
    return await tryEachLogin(deps, check, limit);
  } catch (error) {
    signal.throwIfAborted();
    const failure = `failed on ${node}: ${quote(messageOf(error))}`;
    return kind === "signature"
      ? unavailable(`cosign ${failure}`, await suggestCosignRemedy(deps, { signal }))
      : unavailable(`the scanner ${failure}`, "Repair the scanner.");
  }
}

async function suggestCosignRemedy({ clock }: Deps, { signal }: Abortable): Promise<string> {
  using limit = deadline(clock, { timeoutMs: versionTimeoutMs, signal });
  // The check's own failure is the one to report.
  const version = await findOnlineOnlyVersion(limit).catch(() => undefined);
  return version === undefined
    ? "Check the registry and its stored credentials."
    : `Install cosign 3.0.4 or newer: ${version} must reach Sigstore even for a key. Then check the registry.`;
}

/** Like a pull, ends with anonymous access: an expired credential must not block a public image. */
async function tryEachLogin(
  deps: Deps,
  check: ImageCheck,
  { signal }: Abortable,
): Promise<Verdict> {
  const { image, spec } = check;
  const isRemote = check.kind === "scanner" && "url" in check.settings.hook;
  const logins = isRemote || isBuilt(image) ? [] : await deps.openLogins(image, spec, { signal });
  const errors: unknown[] = [];
  for (const login of [...logins, undefined]) {
    try {
      return await runWithLogin(deps, check, { login, signal });
    } catch (error) {
      signal.throwIfAborted();
      errors.push(error);
    }
  }
  throw errors[0];
}

async function runWithLogin(
  deps: Deps,
  check: ImageCheck,
  { login, signal }: Abortable & { readonly login: RegistryLogin | undefined },
): Promise<Verdict> {
  const { image, policy, spec } = check;
  const registry = registryOf(image);
  const [, digest] = image.split("@");
  await using workspace = await openWorkspace(deps.home, registry, login);
  const { env } = workspace;
  const isInsecure =
    !isBuilt(image) &&
    (await deps.runtime.isInsecureRegistry?.(registry, { signal }).catch(() => false)) === true;
  if (check.kind === "signature") {
    const reference = `${repositoryOf(image)}@${digest}`;
    return await verifySignature(reference, check.settings, { env, isInsecure, signal });
  }
  using built = isBuilt(image) ? await deps.exportImage(image, { signal }) : undefined;
  const request = {
    policy: policy.name,
    image,
    digest,
    archive: built && (await workspace.saveArchive(built.read(), { signal })),
    insecureRegistry: isInsecure,
    spec: maskSpecValues(spec),
  };
  const token = deps.openCredentials(policy)["scannerToken"];
  const options = { env, token, clock: deps.clock, timeoutMs: timeoutMsOf(check), signal };
  const { allow, reasons } = parseResponse(await callHook(check.settings.hook, request, options));
  if (allow) return { outcome: "allowed" };
  return {
    outcome: "denied",
    cause: `the scanner denies it${reasons?.length ? `: ${quote(reasons.join("; "))}` : ""}`,
    remedy: "Fix the findings, and deploy again.",
  };
}

function parseResponse(text: string) {
  try {
    return responseSchema.parse(JSON.parse(text));
  } catch {
    // Not quoted: a scanner's raw report may contain the secrets that it has found.
    throw new Error('its response is not JSON like {"allow": false, "reasons": ["TEXT"]}');
  }
}

function isBuilt(image: string): boolean {
  return parseImageFingerprint(image) !== undefined;
}

function timeoutMsOf({ kind, settings }: ImageCheck): number {
  return kind === "signature" ? cosignTimeoutMs : (settings.timeoutMs ?? defaultScanTimeoutMs);
}

/** Makes a program's output one short line. */
function quote(output: string): string {
  const line = output
    .replace(/[\s\p{Cc}]+/gu, " ")
    .trim()
    .replace(/\.$/, "");
  return (line.length > maxQuoteLength ? `${line.slice(0, maxQuoteLength)}…` : line).toWellFormed();
}
