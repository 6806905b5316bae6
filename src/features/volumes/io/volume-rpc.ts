import { ApiError } from "../../../api/contract/index.ts";
import { isProblemCode } from "../../../api/contract/problem.ts";
import type { Abortable } from "../../../lib/async.ts";
import { codeOf, messageOf, type NodeId, whenCell } from "../../../lib/index.ts";
import { memberStatus, nodeName } from "../../../model/state/index.ts";
import { isDownStatus } from "../../../model/state/observations.ts";
import {
  describeRpcFailure,
  NetworkError,
  type PullProtocol,
  type StreamClient,
  type StreamHandler,
  servePullStream,
} from "../../../transport/index.ts";
import type { VolumeDeps } from "./volume-deps.ts";

/** Serves a volume protocol. Calls fail with API errors, and end when gossip finds the peer down. */
export function serveVolumeRpc<Request, Response>(
  deps: VolumeDeps,
  protocol: PullProtocol<Request, Response>,
  handler: NoInfer<StreamHandler<Request, Response>>,
): StreamClient<Request, Response> {
  const watchPeer = (node: NodeId, options: Abortable) => whileAlive(deps, node, options);
  const call = servePullStream(
    { ...deps, watchPeer },
    protocol,
    async function* (request, context) {
      try {
        yield* handler(request, context);
      } catch (error) {
        throw asApiError(error);
      }
    },
  );
  return async function* (node, request, options) {
    try {
      yield* call(node, request, options);
    } catch (error) {
      options.signal.throwIfAborted();
      if (!(error instanceof NetworkError)) throw asApiError(error);
      const name = nodeName(deps.state.get(), node);
      deps.logger.warn(
        { node: name, protocol: protocol.id, error: error.message },
        "a call has failed",
      );
      throw new ApiError("unreachable", describeRpcFailure(error, name));
    }
  };
}

export function asApiError(error: unknown): ApiError {
  const code = codeOf(error) === "invalid_request" ? "invalid" : codeOf(error);
  return new ApiError(isProblemCode(code) ? code : "internal", messageOf(error));
}

export function isNodeDown({ self, observations }: VolumeDeps, node: NodeId): boolean {
  return node !== self && isDownStatus(memberStatus(observations.get(), node));
}

/**
 * Aborts when the node is marked failed, or on disposal. A severed connection raises no error by
 * itself.
 */
export function whileAlive(
  deps: VolumeDeps,
  node: NodeId,
  options: Abortable,
): Abortable & Disposable {
  const controller = new AbortController();
  const signal = AbortSignal.any([options.signal, controller.signal]);
  whenCell(deps.observations, () => isNodeDown(deps, node), { signal }).then(
    () =>
      controller.abort(
        new ApiError(
          "unreachable",
          `${nodeName(deps.state.get(), node)} is not responding, so its volumes are unavailable until it returns. See: skein status`,
        ),
      ),
    () => undefined,
  );
  return { signal, [Symbol.dispose]: () => controller.abort() };
}
