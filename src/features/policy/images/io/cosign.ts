// Verifies an image's signature with cosign 2 or 3.

import { z } from "zod";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { createMemoryFile } from "../../../../lib/io/memory-file.ts";
import { readProgramVersion } from "../../../../lib/io/program-version.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import type { SignatureSettings } from "../../../../model/state/automation/image-checks.ts";
import type { Verdict } from "../image-check.ts";
import { CosignLog } from "./cosign-log.ts";

type Options = Abortable & { readonly env: NodeJS.ProcessEnv; readonly isInsecure: boolean };
type Result = "verified" | "unsigned" | "untrusted";

const outputSchema = z.array(z.object({ critical: z.object({ type: z.string() }) }));
/** cosign 3 also accepts any attestation, such as the report of a failed scan. */
const signatureTypes = ["cosign container image signature", "https://sigstore.dev/cosign/sign/v1"];

/** @throws if cosign cannot tell, as when the registry is down. */
export async function verifySignature(
  reference: string,
  { keys, identities }: SignatureSettings,
  options: Options,
): Promise<Verdict> {
  using files = new DisposableStack();
  const signers = [
    // A key needs no transparency log, so this works offline.
    ...keys.map((key) => [`--key=${createMemoryFile(key, files)}`, "--insecure-ignore-tlog"]),
    ...identities.map(({ issuer, subject }) => [
      `--certificate-oidc-issuer=${issuer}`,
      `--certificate-identity-regexp=^${subject.replace(/[\\.+?()|[\]{}^$]/g, "\\$&").replaceAll("*", ".*")}$`,
    ]),
  ];
  const errors: unknown[] = [];
  let cause = "it has no signature";
  for (const flags of signers) {
    const result = await verifyEitherFormat([...flags, reference], options).catch(
      (error: unknown) => void errors.push(error),
    );
    if (result === "verified") return { outcome: "allowed" };
    if (result === "untrusted") cause = "it has no signature by a signer that the policy trusts";
  }
  if (errors.length > 0) throw errors[0];
  return {
    outcome: "denied",
    cause,
    remedy: "Sign this digest with cosign, or deploy a signed image.",
  };
}

/** Once an image has any bundle, cosign 3 ignores its signatures in the format of cosign 2. */
async function verifyEitherFormat(args: readonly string[], options: Options): Promise<Result> {
  const result = await runCosign(args, options);
  if (result !== "other_bundles") return result;
  const legacy = await runCosign(["--new-bundle-format=false", ...args], options);
  return legacy === "verified" ? legacy : "untrusted";
}

/** A negative result counts only if the registry has answered every request. */
async function runCosign(
  args: readonly string[],
  options: Options,
): Promise<Result | "other_bundles"> {
  const log = new CosignLog();
  const result = await readResult(args, log, options);
  if (result === "verified") return result;
  if (log.fault !== undefined) throw new Error(log.fault);
  // The only blobs that cosign requests are signatures. The log omits a transfer that broke off.
  if (result === "unsigned" && log.hasRequestedBlob)
    throw new Error("the registry lists a signature that cannot be read");
  return result;
}

async function readResult(
  args: readonly string[],
  log: CosignLog,
  { env, isInsecure, signal }: Options,
): Promise<Result | "other_bundles"> {
  const transport = isInsecure ? ["--allow-insecure-registry", "--allow-http-registry"] : [];
  try {
    const output = await runProgram(["cosign", "verify", "--verbose", ...transport, ...args], {
      env,
      signal,
      onStderr: (chunk) => log.append(chunk),
      formatFailure: () => log.error ?? log.fault ?? "it ended without an error message",
    });
    const verified = outputSchema.parse(JSON.parse(output));
    return verified.some(({ critical }) => signatureTypes.includes(critical.type))
      ? "verified"
      : "other_bundles";
  } catch (error) {
    // The exit status does not tell a bundle of another signer from an outage.
    const message = messageOf(error);
    if (message.startsWith("no signatures found")) return "unsigned";
    if (message.startsWith("no matching signatures")) return "untrusted";
    if (message.startsWith("no matching attestations")) return "other_bundles";
    throw error;
  }
}

/** These versions download Sigstore's trusted root even to verify with a key. */
export async function findOnlineOnlyVersion({ signal }: Abortable): Promise<string | undefined> {
  const version = await readProgramVersion("cosign", { signal });
  return version !== undefined && /^3\.0\.[0-3]$/.test(version) ? version : undefined;
}
