/** What `import … from "skein"` gives: the command line's own way to a daemon, for programs. */

import type { RouteName } from "../../api/contract/index.ts";
import { routeNames } from "../../api/contract/io/route-index.ts";
import { CodedError } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";
import { chosenContext, connect as connectCommand } from "../session/connection.ts";
import type { Client, Connect, SkeinErrorClass } from "./types.ts";

export const SkeinError: SkeinErrorClass = CodedError;

export const connect: Connect = ({ host, context, token, tokenFile } = {}) => {
  const flags = {
    ...(host && { host }),
    ...(context && { context }),
    ...(tokenFile && { tokenFile }),
  };
  const chosen = chosenContext(flags, process.env);
  const client = connectCommand(
    flags,
    { ...process.env, ...(token && { SKEIN_TOKEN: token }) },
    chosen && { ...chosen, ...(token && { token }) },
  );
  // The daemon fills in what a request leaves out, which the inner client's types ask for.
  return {
    call: async (name: RouteName, request?: Request) =>
      await client.call(...argumentsOf(name, request)),
    stream: (name: RouteName, request?: Request) => client.stream(...argumentsOf(name, request)),
  } as Client;
};

type Request = { readonly signal?: AbortSignal | undefined };

function argumentsOf(
  name: RouteName,
  { signal = new AbortController().signal, ...rest }: Request = {},
) {
  if (routeNames.includes(name)) return [name, { ...rest, signal }] as [never, never];
  throw new CliError("usage", `There is no route "${name}". There are: ${routeNames.join(", ")}`);
}
