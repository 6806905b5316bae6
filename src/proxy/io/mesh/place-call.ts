import { frameKinds } from "../../call-frames.ts";
import type { Call, CallFailure } from "../../discovery/index.ts";
import { connectTimeoutMs, lagTimeoutsMax, slowAnswerMs } from "../limits.ts";
import type { Link, Stream } from "./link.ts";

export type Placing<S extends Stream> = {
  readonly call: Call;
  /** By `performance.now`. */
  readonly deadlineMs: number;
  /** Called within the answer, for the task's first words may be right behind it. */
  readonly join: (link: Link, id: number) => S;
};

/**
 * Asks for a call. It is `unreachable` when the link closes, or says nothing though it is asked.
 * Only a link that is alive and lags gets time beyond the deadline: its line is full.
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
