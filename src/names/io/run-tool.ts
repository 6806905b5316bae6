import { execFile } from "node:child_process";

const timeoutMs = 10_000;
const outputMaxBytes = 16 << 20;

/** Runs one of the machine's tools for networks. Rejects with a part of a sentence that says why. */
export function runTool(tool: string, args: readonly string[], input = ""): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const options = { env: toolEnvironment(), timeout: timeoutMs, maxBuffer: outputMaxBytes };
  const child = execFile(tool, args, options, (error, stdout, stderr) => {
    if (error === null) resolve(stdout);
    else if (error.code === "ENOENT") reject(new Error(`${tool} is not installed`));
    else reject(new Error(`${tool} failed: ${(stderr || error.message).trim().split("\n")[0]}`));
  });
  // One that ends before it has read all says why by its status.
  child.stdin?.on("error", () => undefined).end(input);
  return promise;
}

/** In which those tools are found, and speak English. */
export function toolEnvironment(): NodeJS.ProcessEnv {
  return { PATH: `${process.env["PATH"] ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`, LC_ALL: "C" };
}
