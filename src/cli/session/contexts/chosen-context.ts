import { CliError } from "../cli-error.ts";
import { type Context, type Contexts, readContexts } from "./context-file.ts";

/** Always there: the daemon of this machine, by its socket. */
export const localContext = "local";

export type ChosenContext = Context & { readonly name: string };

/**
 * The context by which a command goes; undefined where it goes by a host, or asks this machine.
 * Flags come before variables, and those before the current context. A host and a context of the
 * same rank are refused: to guess would be to change the wrong cluster.
 */
export function chosenContext(
  options: { readonly host?: string; readonly context?: string },
  environment: NodeJS.ProcessEnv,
): ChosenContext | undefined {
  const { SKEIN_HOST, SKEIN_CONTEXT, SKEIN_DATA_DIR } = environment;
  if (options.host !== undefined && options.context !== undefined) {
    throw new CliError("usage", "--host and --context both say whom to ask. Give one of them.");
  }
  if (options.host !== undefined) return undefined;
  if (options.context === undefined && SKEIN_HOST) {
    if (!SKEIN_CONTEXT) return undefined;
    throw new CliError(
      "usage",
      "SKEIN_HOST and SKEIN_CONTEXT both say whom to ask. Unset one of them.",
    );
  }
  const asked = options.context ?? (SKEIN_CONTEXT || undefined);
  if (asked === localContext || (asked === undefined && SKEIN_DATA_DIR)) return undefined;
  const file = readContexts(environment);
  const name = asked ?? file.current;
  return name === undefined ? undefined : { ...findContext(file, name), name };
}

/** @throws CliError `usage` */
export function findContext({ contexts }: Contexts, name: string): Context {
  const context = Object.hasOwn(contexts, name) ? contexts[name] : undefined;
  if (context !== undefined) return context;
  const known = [localContext, ...Object.keys(contexts)].join(", ");
  throw new CliError("usage", `There is no context "${name}". There are: ${known}`);
}
