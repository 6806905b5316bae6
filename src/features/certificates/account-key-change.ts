// The leader's part in replacing the ACME account key.

import { type Abortable, backoffMs } from "../../lib/index.ts";
import { isAcme } from "../../model/state/certificates/desired-certificates.ts";
import { CertificateError } from "../../model/state/certificates/errors.ts";
import type { AccountKeyResult } from "../../model/state/https.ts";
import { accountKey } from "../secrets/index.ts";
import { commitHttpsCommand } from "./host-record-writer.ts";
import type { IssuingDeps } from "./types.ts";

const retryBackoff = { initialMs: 5_000, maxMs: 30 * 60_000 };

/**
 * The new key is committed before the issuer hears of it, and the old one is dropped only after the
 * issuer has confirmed the change. So wherever a leader fails, the state holds the valid key.
 */
export class AccountKeyChange {
  readonly #deps: IssuingDeps;
  #retry: { readonly box: string; readonly failures: number; readonly atMs: number } | undefined;

  constructor(deps: IssuingDeps) {
    this.#deps = deps;
  }

  /** The time until the next attempt is due. Infinite if there is nothing to do. */
  get waitMs(): number {
    const { nextAccount, issuer = "off" } = this.#deps.state.get().https ?? {};
    if (nextAccount === undefined || !isAcme(issuer)) return Number.POSITIVE_INFINITY;
    if (this.#retry?.box !== nextAccount.box) return 0;
    return Math.max(0, this.#retry.atMs - this.#deps.clock.monotonic());
  }

  /** Makes one attempt, and commits its result. */
  async attempt(options: Abortable): Promise<void> {
    const { state, open, clock, logger } = this.#deps;
    const { account, nextAccount, accountProblem, issuer } = state.get().https ?? {};
    if (account === undefined || nextAccount === undefined || issuer === undefined) return;
    const { box } = nextAccount;
    // Orders go on between attempts, whatever makes this one fail.
    using ending = new DisposableStack();
    ending.defer(() => {
      const failures = this.#retry?.box === box ? this.#retry.failures + 1 : 0;
      this.#retry = { box, failures, atMs: clock.monotonic() + backoffMs(failures, retryBackoff) };
    });
    const commit = (accountKeyResult: AccountKeyResult) =>
      commitHttpsCommand(this.#deps, { kind: "put_https", shared: {}, accountKeyResult }, options);
    const keys = {
      directory: issuer,
      accountKeyPem: open(accountKey, account),
      nextKeyPem: open(accountKey, nextAccount),
    };
    try {
      await this.#deps.changeAccountKey(keys, options);
    } catch (error) {
      if (!(error instanceof CertificateError)) throw error;
      const problem = error.message;
      logger.warn({ error: problem }, "failed to replace the ACME account key");
      if (error.code === "refused") await commit({ box, outcome: "refused", problem });
      else if (accountProblem !== problem) await commit({ box, outcome: "delayed", problem });
      return;
    }
    await commit({ box, outcome: "replaced" });
    logger.info({ issuer }, "replaced the ACME account key");
  }
}
