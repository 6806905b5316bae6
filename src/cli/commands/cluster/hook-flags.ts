// Parses and formats the command or URL of a hook that the leader calls.

import { shellQuoteIfNeeded } from "../../../lib/index.ts";
import { type Hook, hookSchema } from "../../../model/state/automation/hook.ts";
import { CliError } from "../../session/cli-error.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import type { Session } from "../../session/session.ts";
import { readGivenFiles } from "../../session/text-file.ts";

export function parseHook(words: readonly string[]): Hook {
  const [first = ""] = words;
  if (first.includes("://")) {
    if (words.length === 1 && URL.canParse(first) && hookSchema.safeParse({ url: first }).success)
      return { url: first };
    throw new CliError(
      "usage",
      "The hook's URL is invalid. Write http(s)://HOST/PATH, without arguments or a password.",
    );
  }
  if (/^(?:\/\S+|[^\s/]+)$/.test(first)) return { command: [...words] };
  throw new CliError(
    "usage",
    `The leader cannot run "${first}". Give an absolute path, and each argument as a separate word.`,
  );
}

export async function readHookToken(
  session: Session,
  hook: Hook | undefined,
  path: string | undefined,
): Promise<string | undefined> {
  if (!path) return undefined;
  if (hook === undefined || "command" in hook)
    throw new CliError(
      "usage",
      "--hook-token-file needs a URL. Let the command read the file itself.",
    );
  const [file] = await readGivenFiles(session, [path]);
  return file?.text.trim();
}

export function formatHookTarget(hook: Hook): string {
  return "url" in hook
    ? hook.url
    : asUserText(hook.command.map((word) => shellQuoteIfNeeded(word)).join(" "));
}
