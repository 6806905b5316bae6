/** The client library, `import … from "skein"`. It connects to a daemon like the CLI does. */

import type { RouteName } from "../../api/contract/index.ts";
import { routeNames } from "../../api/contract/io/route-index.ts";
import { CodedError } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";
import { connect as connectCommand, selectContext } from "../session/connection.ts";
import type { Client, Connect, SkeinErrorClass } from "./types.ts";

export const SkeinError: SkeinErrorClass = CodedError;

export const connect: Connect = ({ host, context, token, tokenFile } = {}) => {
  const flags = {
    ...(host && { host }),
    ...(context && { context }),
    ...(tokenFile && { tokenFile }),
  };
  const chosen = selectContext(flags, process.env);
  const client = connectCommand(
    flags,
    { ...process.env, ...(token && { SKEIN_TOKEN: token }) },
    chosen && { ...chosen, ...(token && { token }) },
  );
  // The inner client's types require fields that the daemon fills with defaults.
  return {
    call: async (name: RouteName, request?: Request) =>
      await client.call(...toCallArguments(name, request)),
    stream: (name: RouteName, request?: Request) =>
      client.stream(...toCallArguments(name, request)),
  } as Client;
};

type Request = { readonly signal?: AbortSignal | undefined };

function toCallArguments(
  name: RouteName,
  { signal = new AbortController().signal, ...rest }: Request = {},
) {
  if (routeNames.includes(name)) return [name, { ...rest, signal }] as [never, never];
  throw new CliError("usage", `Unknown route "${name}". Use one of: ${routeNames.join(", ")}`);
}
