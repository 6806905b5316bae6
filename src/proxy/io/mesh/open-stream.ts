// Opens a stream on a mesh link, and distinguishes a slow task from an unreachable node.

import type { ConnectionFailure } from "../../discovery/index.ts";
import { frameKinds, type MeshFrame } from "../../mesh-frames.ts";
import { connectTimeoutMs, lagTimeoutsMax, slowOpenMs } from "../limits.ts";
import { setPeerTimeout } from "../sockets/peer-timeout.ts";
import type { MeshLink, MeshStream } from "./link.ts";

export type OpenStreamOptions<S extends MeshStream> = {
  /** An `open` or `join` frame. */
  readonly request: Omit<MeshFrame, "stream">;
  /** Counted from the request, however long the link took to connect. */
  readonly timeoutMs: number;
  /** Called synchronously on `opened`, since the task's first data may follow in the same read. */
  readonly createStream: (link: MeshLink, id: number) => S;
};

/**
 * The result is `unreachable` if the link closes or stays silent after a ping. The timeout is
 * extended only for a link that is alive but congested.
 */
export function openMeshStream<S extends MeshStream>(
  link: MeshLink,
  { request, timeoutMs, createStream }: OpenStreamOptions<S>,
): Promise<S | ConnectionFailure> {
  const { promise, resolve } = Promise.withResolvers<S | ConnectionFailure>();
  const id = link.lastId + 1;
  const fail = (failure: ConnectionFailure) => {
    link.detach(id, frameKinds.reset);
    resolve(failure);
  };
  const checkLiveness = (waitMs: number, timeoutsLeft: number) => {
    const { reads } = link;
    link.ping();
    timer = setPeerTimeout(
      () => {
        if (link.reads === reads) fail("unreachable");
        else if (link.lagMs < slowOpenMs || timeoutsLeft === 0) fail("absent");
        else checkLiveness(connectTimeoutMs, timeoutsLeft - 1);
      },
      Math.min(waitMs, connectTimeoutMs),
    );
  };
  let timer = setTimeout(() => checkLiveness(timeoutMs - slowOpenMs, lagTimeoutsMax), slowOpenMs);
  link.attach(id, {
    onFrame: ({ kind }) => {
      if (kind === frameKinds.opened) {
        const stream = createStream(link, id);
        link.attach(id, stream);
        resolve(stream);
      } else if (kind === frameKinds.refused || kind === frameKinds.absent) {
        link.detach(id);
        resolve(kind === frameKinds.refused ? "refused" : "absent");
      } else return false;
      clearTimeout(timer);
      return true;
    },
    onReset: () => {
      clearTimeout(timer);
      resolve(link.isClosed ? "unreachable" : "absent");
    },
  });
  link.send(request.kind, id, request.payload);
  return promise;
}
