import { existsSync, mkdirSync, watch, writeFileSync } from "node:fs";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import type { MemoryProcess } from "../../src/agent/runtime/memory-host.ts";
import { MemoryTestbed } from "./memory-testbed.ts";
import { Operator } from "./testbed.ts";

/**
 * Runs as pid 1 of new namespaces: reads steps from stdin, runs them on one node, and prints one
 * outcome per line. A container's command is `fail`, `succeed`, `await FILE` or anything else.
 */

export type Step = {
  /** The name of the project's folder. */
  readonly project: string;
  /** The services of its Compose file from this step on. */
  readonly services?: object;
  readonly line: string;
};

function program({ request, print, exit }: MemoryProcess): void {
  const [action, file = ""] = request.template.command ?? [];
  if (action === "succeed") exit(0);
  if (action === "fail") {
    print("stderr", "error: no such table");
    exit(1);
  }
  if (action !== "await") return;
  const check = () => {
    if (!existsSync(join(testbed.directory, file))) return;
    watcher.close();
    exit(0);
  };
  const watcher = watch(testbed.directory, check);
  check();
}

const steps = (await json(process.stdin)) as readonly Step[];
const testbed = new MemoryTestbed({ simulation: { program, missingImages: ["missing:1"] } });
await new Operator(testbed, testbed.directory).must("skein daemon --voters 1");
for (const { project, services, line } of steps) {
  const folder = join(testbed.directory, project);
  mkdirSync(folder, { recursive: true });
  if (services) writeFileSync(join(folder, "compose.yaml"), JSON.stringify({ services }));
  process.stdout.write(`${JSON.stringify(await testbed.type(line, { folder, on: "n1" }))}\n`);
}
// The proxy exits with pid 1.
process.stdout.write("", () => process.exit(0));
