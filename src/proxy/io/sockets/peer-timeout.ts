import { longestTimerMs } from "../../../lib/io/system.ts";

const steps = 10;

/**
 * Like `setTimeout`, for a wait on another process while a connection is set up. Cancel it with
 * `clearTimeout`.
 *
 * This process may pause, as on an overloaded or swapping host. Node then runs the expired timers
 * before it reads any socket, so a plain timer would blame a peer whose answer has long arrived.
 * An interval does not make up for missed steps, so a pause of any length costs only one.
 */
export function setPeerTimeout(onTimeout: () => void, ms: number): NodeJS.Timeout {
  let stepsLeft = steps;
  const step = () => {
    stepsLeft -= 1;
    if (stepsLeft > 0) return;
    clearInterval(timer);
    onTimeout();
  };
  const timer = setInterval(step, Math.min(Math.ceil(ms / steps), longestTimerMs));
  return timer;
}
