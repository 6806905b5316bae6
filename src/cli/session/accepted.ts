import { codeOf, messageOf } from "../../lib/index.ts";
import { CliError } from "./cli-error.ts";

/**
 * Waits for what a daemon has accepted. Where that daemon goes away meanwhile, or the person who
 * asked, the failure says that the change needs nobody to ask for it again, and where it can be
 * seen.
 */
export async function afterAccepted<T>(signal: AbortSignal, wait: () => Promise<T>): Promise<T> {
  try {
    return await wait();
  } catch (error) {
    if (signal.aborted) {
      const message = "Detached. What was accepted goes on. See: skein ls";
      throw new CliError("interrupted", message, { cause: error });
    }
    if (codeOf(error) !== "unreachable") throw error;
    const rest =
      "The change was accepted and goes on. To follow it, run on another node: `skein ls`";
    throw new CliError("unreachable", `${messageOf(error)} ${rest}`, { cause: error });
  }
}
