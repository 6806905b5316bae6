// Service account tokens: JSON Web Tokens (RFC 7519, RFC 8037) that a node signs for its own tasks.
// They need no key distribution, and a node cannot make one for a pod that runs elsewhere.

import { z } from "zod";
import { type NodeId, type TaskId, taskId } from "../../lib/index.ts";
import { type AccountName, userNameOf } from "../../model/state/accounts/account-name.ts";
import { findAccountOfTask } from "../../model/state/accounts/accounts.ts";
import type { ClusterState, Task } from "../../model/state/index.ts";
import type { NodeSigner } from "../../transport/node-signer.ts";

const issuer = "https://kubernetes.default.svc.cluster.local";
export const apiAudiences = [issuer, "https://kubernetes.default.svc"];

const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
/** Constant, so a client cannot choose the algorithm. It also sets tokens apart from other signed data. */
const header = encode({ alg: "EdDSA", typ: "JWT" });
const claimsSchema = z.object({ aud: z.tuple([z.enum(apiAudiences)]), jti: z.string() });

export function signPodToken(
  signer: NodeSigner,
  task: TaskId,
  account: AccountName,
  audience = issuer,
): string {
  const details = { namespace: account.namespace, serviceaccount: { name: account.name } };
  const claims = {
    iss: issuer,
    aud: [audience],
    sub: userNameOf(account),
    jti: task,
    "kubernetes.io": details,
  };
  const signed = `${header}.${encode(claims)}`;
  return `${signed}.${Buffer.from(signer.sign(Buffer.from(signed))).toString("base64url")}`;
}

/** Returns the task that `node` made the token for. Pass it to {@link findTokenHolder}. */
export function verifyPodToken(
  signer: NodeSigner,
  node: NodeId,
  token: string,
): TaskId | undefined {
  const [head, claims = "", signature = "", ...rest] = token.split(".");
  if (head !== header || rest.length > 0) return undefined;
  if (!signer.verify(node, Buffer.from(`${head}.${claims}`), Buffer.from(signature, "base64url")))
    return undefined;
  const { data } = claimsSchema.safeParse(JSON.parse(Buffer.from(claims, "base64url").toString()));
  return data && taskId(data.jti);
}

/** The account comes from the replicated state, never from the claims that the node wrote. */
export function findTokenHolder(
  state: ClusterState,
  node: NodeId,
  id: TaskId | undefined,
): { readonly task: Task; readonly account: AccountName } | undefined {
  const task = id && state.tasks.get(id);
  if (!task || task.nodeId !== node) return undefined;
  const account = findAccountOfTask(state, task);
  return account && { task, account };
}
