import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import type { ImageFacts } from "../../../../agent/runtime/image-store.ts";
import { factsOf } from "../../../../agent/runtime/io/inspection.ts";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import { codeOf } from "../../../../lib/index.ts";

export type DockerCall = {
  readonly args: readonly string[];
  readonly input?: string | undefined;
  readonly variables?: Readonly<Record<string, string>>;
};

const toBeLetIn =
  "\nImages are built with your own docker. To be let in, run this and log in anew: sudo usermod -aG docker $(whoami)";

/** The `docker` of this machine, with its user's context, logins and builders. */
function start(context: DeployContext, { args, input, variables }: DockerCall) {
  const { workingDirectory: cwd, environment, signal } = context;
  const child = spawn("docker", args, { cwd, env: { ...environment, ...variables }, signal });
  // One that ends before it has read says why by itself.
  child.stdin.on("error", () => undefined).end(input);
  const succeeded = once(child, "close").then(
    ([status]) => status === 0,
    (error: unknown) => {
      if (codeOf(error) !== "ENOENT") throw error;
      throw new DeployError(
        "failed",
        "There is no `docker` command on this machine to build with. Install it; or, to run what the cluster has: skein up --no-build",
      );
    },
  );
  return { child, succeeded };
}

/** What `read` makes of its output. @throws DeployError with its own words where it fails. */
export async function readDocker<Result>(
  context: DeployContext,
  args: readonly string[],
  read: (output: AsyncIterable<Uint8Array>) => Promise<Result>,
): Promise<Result> {
  const { child, succeeded } = start(context, { args });
  const result = read(child.stdout);
  const [isGood, complaint] = await Promise.all([
    succeeded,
    text(child.stderr),
    result.catch(() => child.stdout.destroy()),
  ]);
  if (isGood) return await result;
  // Without a word it has ended because its reader has.
  if (complaint === "") await result;
  throw new DeployError(
    "failed",
    `docker ${args.join(" ")}: ${complaint.trim()}${remedyFor(complaint)}`,
  );
}

/** A line to add to what `docker` has said; empty where none is known. */
export function remedyFor(complaint: string): string {
  return /permission denied while trying to connect/i.test(complaint) ? toBeLetIn : "";
}

/** Whether it succeeds; all that it prints goes to `say`. */
export async function runDocker(
  context: DeployContext,
  call: DockerCall,
  say: (text: string) => void,
): Promise<boolean> {
  const { child, succeeded } = start(context, call);
  for (const output of [child.stdout, child.stderr]) output.setEncoding("utf8").on("data", say);
  return await succeeded;
}

export async function findLocalImage(
  context: DeployContext,
  image: string,
): Promise<ImageFacts | undefined> {
  try {
    return factsOf(JSON.parse(await readDocker(context, ["image", "inspect", image], text))[0]);
  } catch (error) {
    if (error instanceof DeployError && /no such image|image not known/i.test(error.message))
      return undefined;
    throw error;
  }
}
