// Solves DNS-01 challenges by running the operator's `--dns-hook` program.

import {
  type Abortable,
  codeOf,
  isTimeout,
  type Logger,
  messageOf,
  withTimeout,
} from "../../../lib/index.ts";
import { outboundEnvironment } from "../../../lib/io/outbound.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
import { systemClock } from "../../../lib/io/system.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import { type Challenge, orderAbandoned } from "../types.ts";

/** `present` waits until the record is served, which takes some providers minutes. */
const timeoutsMs = { present: 600_000, cleanup: 30_000 } as const;

/** Runs `PROGRAM present NAME VALUE`, and `PROGRAM cleanup NAME VALUE` on disposal. */
export async function presentDnsChallenge(
  program: string,
  { host, answer }: Challenge,
  { signal, logger }: Abortable & { readonly logger: Logger },
): Promise<AsyncDisposable> {
  const name = `_acme-challenge.${host.replace(/^\*\./, "")}.`;
  const run = (action: keyof typeof timeoutsMs, cancel: AbortSignal) =>
    withTimeout(systemClock, { timeoutMs: timeoutsMs[action], signal: cancel }, (limit) =>
      runCommand([program, action, name, answer], {
        env: { ...process.env, ...outboundEnvironment() },
        errorLine: "last",
        signal: limit,
      }),
    );
  await run("present", signal).catch((error: unknown) => {
    signal.throwIfAborted();
    throw new CertificateError("setup", {
      cause: `The DNS hook failed: ${isTimeout(error) ? "timed out" : messageOf(error)}`,
      remedy: `Test it on the leader: ${program} present ${name} test`,
    });
  });
  return {
    [Symbol.asyncDispose]: async () => {
      const isAbandoned = codeOf(signal.reason) === orderAbandoned;
      // The next leader resumes the order with this record.
      if (signal.aborted && !isAbandoned) return;
      await run("cleanup", isAbandoned ? new AbortController().signal : signal).catch(
        (error: unknown) => {
          logger.warn(
            { name, error: messageOf(error) },
            "DNS hook failed to remove its record; delete the TXT record manually",
          );
        },
      );
    },
  };
}
