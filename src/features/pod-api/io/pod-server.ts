// The HTTPS server of `kubernetes.default`. It takes only the tokens of this node's pods, and leads
// only to the Kubernetes API. The other servers do not know these tokens.

import type { IncomingMessage, ServerResponse } from "node:http";
import type { PodCaller } from "../../../api/server/access.ts";
import {
  type ServeKubernetes,
  sendUnauthorized,
} from "../../../api/server/io/kubernetes-endpoint.ts";
import { selectChanges, type TaskId } from "../../../lib/index.ts";
import {
  type AccessRequest,
  authorizeAccount,
  userNameOf,
} from "../../../model/state/accounts/accounts.ts";
import {
  formatAuthor,
  isFinal,
  sameValue,
  statusOf,
  tasksOnNode,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { findTokenHolder, verifyPodToken } from "../../../node/pki/pod-tokens.ts";
import type { NodeSigner } from "../../../transport/node-signer.ts";

export type PodServerDeps = Pick<NodeContext, "self" | "state" | "observations"> & {
  readonly signer: NodeSigner;
  readonly serve: ServeKubernetes;
};

const timeouts = { handshakeTimeout: 10_000, keepAliveTimeout: 120_000 };
/** Watches send a heartbeat, and a followed log may be silent for this long. */
const idleTimeoutMs = 3_600_000;
/** The limit of an actor's name in the audit log. */
const maxActorLength = 300;

export function createPodServer(
  deps: PodServerDeps,
  tls: { readonly cert: string; readonly key: string },
) {
  const { createServer } = process.getBuiltinModule("node:https");
  const server = createServer({ ...tls, ...timeouts }, (request, response) => {
    // A pipelined request has no socket yet. It would evade the limit on connections.
    if (response.socket === null) request.socket.destroy();
    else void servePod(deps, request, response).catch(() => response.destroy());
  });
  return server.setTimeout(idleTimeoutMs);
}

async function servePod(deps: PodServerDeps, request: IncomingMessage, response: ServerResponse) {
  const { self, state, observations, signer, serve } = deps;
  const proof = /^bearer (\S+)$/i.exec(request.headers.authorization ?? "")?.[1] ?? "";
  const task = verifyPodToken(signer, self, proof);
  const account = findLiveAccount(deps, task);
  if (account === undefined) return refuseToken(response);
  const authorize = (access: AccessRequest) => authorizeAccount(state.get(), account, access);
  let isStillAllowed = () => true;
  const pod: PodCaller = {
    account,
    authorize,
    begin(access) {
      const grant = authorize(access);
      isStillAllowed = () => sameValue(authorize(access), grant);
      return grant;
    },
  };
  const ended = new AbortController();
  response.once("close", () => ended.abort());
  const check = () => {
    if (!findLiveAccount(deps, task) || !isStillAllowed()) response.destroy();
  };
  using watches = new DisposableStack();
  watches.defer(
    selectChanges(state, (now) => [now.objects, tasksOnNode(now, self)]).subscribe(check),
  );
  watches.defer(
    selectChanges(observations, ({ reports }) => [reports.get(self)?.tasks]).subscribe(check),
  );
  // No stored token has this id, so the state machine would also refuse any command.
  const author = formatAuthor(userNameOf(account).slice(0, maxActorLength));
  const grant = { role: "viewer", namespaces: [account.namespace] } as const;
  await serve({ request, response, caller: { author, grant, proof, pod, signal: ended.signal } });
}

/** A stopping pod keeps its access until it has exited. */
function findLiveAccount({ self, state, observations }: PodServerDeps, id: TaskId | undefined) {
  const holder = findTokenHolder(state.get(), self, id);
  if (holder === undefined) return undefined;
  const status = statusOf(observations.get(), holder.task);
  return (status ? !isFinal(status) : holder.task.desired === "running")
    ? holder.account
    : undefined;
}

function refuseToken(response: ServerResponse): void {
  const message =
    "This address takes the service account token of a pod that runs on this node. Send /var/run/secrets/kubernetes.io/serviceaccount/token as the bearer token.";
  sendUnauthorized(response, message);
}
