// Opens a stream on a mesh link, and distinguishes a slow task from an unreachable node.

import { frameKinds } from "../../call-frames.ts";
import type { Call, CallFailure } from "../../discovery/index.ts";
import { connectTimeoutMs, lagTimeoutsMax, slowAnswerMs } from "../limits.ts";
import type { Link, Stream } from "./link.ts";

export type Placing<S extends Stream> = {
  readonly call: Call;
  /** On the `performance.now` clock. */
  readonly deadlineMs: number;
  /** Called synchronously on `opened`, since the task's first data may follow in the same read. */
  readonly join: (link: Link, id: number) => S;
};

/**
 * The result is `unreachable` if the link closes or stays silent after a ping. The deadline is
 * extended only for a link that is alive but congested.
 */
export function placeCall<S extends Stream>(
  link: Link,
  { call, deadlineMs, join }: Placing<S>,
): Promise<S | CallFailure> {
  const { promise, resolve } = Promise.withResolvers<S | CallFailure>();
  const id = link.lastId + 1;
  const leftMs = () => Math.max(1, Math.floor(deadlineMs - performance.now()));
  const giveUp = (failure: CallFailure) => {
    link.detach(id, frameKinds.reset);
    resolve(failure);
  };
  const askForLife = (withinMs: number, timeoutsLeft: number) => {
    const { reads } = link;
    link.ping();
    timer = setTimeout(
      () => {
        if (link.reads === reads) giveUp("unreachable");
        else if (link.lagMs < slowAnswerMs || timeoutsLeft === 0) giveUp("absent");
        else askForLife(connectTimeoutMs, timeoutsLeft - 1);
      },
      Math.min(withinMs, connectTimeoutMs),
    );
  };
  let timer = setTimeout(
    () => askForLife(leftMs(), lagTimeoutsMax),
    Math.min(slowAnswerMs, leftMs() / 2),
  );
  link.attach(id, {
    onFrame: ({ kind }) => {
      if (kind === frameKinds.opened) {
        const stream = join(link, id);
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
  link.send(frameKinds.open, id, Buffer.from(JSON.stringify(call)));
  return promise;
}
