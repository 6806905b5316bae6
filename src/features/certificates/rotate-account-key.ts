// Starts replacing the ACME account key on any node, and waits for the leader's result.

import { ApiError } from "../../api/contract/index.ts";
import { type Abortable, isTimeout, whenCell, withTimeout } from "../../lib/index.ts";
import { isRehearsal, rehearsalRemedy } from "../../model/state/backups/rehearsal.ts";
import { isAcme } from "../../model/state/certificates/desired-certificates.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { accountKey } from "../secrets/index.ts";
import { commitHttpsCommand } from "./host-record-writer.ts";
import type { IssuingDeps } from "./types.ts";

const resultTimeoutMs = 30_000;

type Deps = Pick<IssuingDeps, "state" | "clock" | "submit" | "seal" | "crypto">;
type Result = { readonly state: "replaced" | "pending" | "refused"; readonly problem?: string };

/** If a replacement is in progress already, this waits for that one. */
export async function rotateAccountKey(deps: Deps, { signal }: Abortable): Promise<Result> {
  const { state, clock, seal, crypto } = deps;
  checkRotation(state.get());
  const shared = { nextAccount: seal(accountKey, crypto.newKey()) };
  await commitHttpsCommand(deps, { kind: "put_https", shared }, { signal });
  const hasResult = ({ https }: ClusterState) =>
    https?.nextAccount === undefined || https.accountProblem !== undefined;
  await withTimeout(clock, { timeoutMs: resultTimeoutMs, signal }, (limit) =>
    whenCell(state, hasResult, { signal: limit }),
  ).catch((error: unknown) => {
    if (!isTimeout(error)) throw error;
  });
  const { nextAccount, accountProblem: problem } = state.get().https ?? {};
  if (nextAccount !== undefined) return { state: "pending", ...(problem && { problem }) };
  return problem === undefined ? { state: "replaced" } : { state: "refused", problem };
}

function checkRotation(state: ClusterState): void {
  const { account, issuer = "off" } = state.https ?? {};
  if (account === undefined) {
    throw new ApiError(
      "not_found",
      "The cluster has no ACME account key to replace. It creates one for its first order.",
    );
  }
  if (!isAcme(issuer)) {
    throw new ApiError(
      "conflict",
      `Cannot replace the ACME account key while the cluster's issuer is ${issuer}. Set --issuer to the issuer that has the account.`,
    );
  }
  if (isRehearsal(state)) {
    throw new ApiError(
      "conflict",
      `This cluster was rebuilt from a backup, and a new key would lock the original out of their ACME account. ${rehearsalRemedy}`,
    );
  }
}
