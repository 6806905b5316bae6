import { codeOf, messageOf } from "../../lib/index.ts";
import { ClientError } from "./errors.ts";

/**
 * Waits for an accepted change. If the user interrupts or the daemon becomes unreachable, the error
 * says that the change continues and how to follow it.
 */
export async function awaitAccepted<T>(signal: AbortSignal, wait: () => Promise<T>): Promise<T> {
  try {
    return await wait();
  } catch (error) {
    if (signal.aborted) {
      const message = "Detached. The accepted change continues. See: skein ls";
      throw new ClientError("interrupted", message, { cause: error });
    }
    if (codeOf(error) !== "unreachable") throw error;
    const rest =
      "The change was accepted and continues. To follow it, run on another node: `skein --context local ls`";
    throw new ClientError("unreachable", `${messageOf(error)} ${rest}`, { cause: error });
  }
}
