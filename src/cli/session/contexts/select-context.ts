// Selects the context that a command connects with.

import { CliError } from "../cli-error.ts";
import { type Context, type Contexts, readContexts } from "./context-file.ts";

/** The built-in context: the local daemon's socket. */
export const localContext = "local";

export type NamedContext = Context & { readonly name: string };

/**
 * Returns undefined for an explicit host or the local daemon. Flags override variables, which
 * override the current context. A host and a context of equal precedence are an error, since a
 * guess could change the wrong cluster.
 */
export function selectContext(
  options: { readonly host?: string; readonly context?: string },
  environment: NodeJS.ProcessEnv,
): NamedContext | undefined {
  const { SKEIN_HOST, SKEIN_CONTEXT, SKEIN_DATA_DIR } = environment;
  if (options.host !== undefined && options.context !== undefined) {
    throw new CliError("usage", "--host and --context conflict. Give only one of them.");
  }
  if (options.host !== undefined) return undefined;
  if (options.context === undefined && SKEIN_HOST) {
    if (!SKEIN_CONTEXT) return undefined;
    throw new CliError("usage", "SKEIN_HOST and SKEIN_CONTEXT conflict. Unset one of them.");
  }
  const requested = options.context ?? (SKEIN_CONTEXT || undefined);
  if (requested === localContext || (requested === undefined && SKEIN_DATA_DIR)) return undefined;
  const file = readContexts(environment);
  const name = requested ?? file.current;
  return name === undefined ? undefined : { ...findContext(file, name), name };
}

/** @throws CliError `usage` */
export function findContext({ contexts }: Contexts, name: string): Context {
  const context = Object.hasOwn(contexts, name) ? contexts[name] : undefined;
  if (context !== undefined) return context;
  const known = [localContext, ...Object.keys(contexts)].join(", ");
  throw new CliError("usage", `There is no context "${name}". Use one of: ${known}`);
}
