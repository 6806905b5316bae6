import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { presentDnsChallenge } from "../../src/features/certificates/io/dns-hook.ts";
import { FirewallHook } from "../../src/features/firewall/io/firewall-hook.ts";
import { silentLogger as logger } from "../../src/lib/index.ts";
import { callHook } from "../../src/lib/io/call-hook.ts";
import { runCommand } from "../../src/lib/io/run-command.ts";
import { systemClock as clock } from "../../src/lib/io/system.ts";

type Hook = {
  readonly name: string;
  readonly inheritsEnvironment: boolean;
  readonly call: (program: string, signal: AbortSignal) => Promise<unknown>;
};

const challenge = { type: "dns-01", host: "a.test", token: "token", answer: "answer" } as const;
const hooks: readonly Hook[] = [
  {
    name: "a node or scanner hook",
    inheritsEnvironment: false,
    call: (program, signal) =>
      callHook({ command: [program] }, {}, { clock, timeoutMs: 60_000, signal }),
  },
  {
    name: "the DNS hook",
    inheritsEnvironment: true,
    call: (program, signal) => presentDnsChallenge(program, challenge, { signal, logger }),
  },
  {
    name: "the firewall hook",
    inheritsEnvironment: true,
    call: (program, signal) =>
      new FirewallHook(program, `${program}.json`).notify(
        { node: "n1", nodes: [], targets: [], ports: [] },
        signal,
      ),
  },
];

function writeScript(t: Test, script: string): string {
  const program = join(t.testdir(), "hook");
  writeFileSync(program, `#!/bin/bash\n${script}\n`, { mode: 0o755 });
  return program;
}

for (const { name, inheritsEnvironment, call } of hooks) {
  t.test(`cancelling ${name} ends the processes that it has started`, async (t) => {
    await using server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const stop = new AbortController();
    const called = call(
      writeScript(t, `sleep 600 3</dev/tcp/127.0.0.1/${port} & wait`),
      stop.signal,
    );
    const [socket] = await once(server, "connection");
    stop.abort(new Error("cancelled"));
    await Promise.all([t.rejects(called, /cancelled/), once(socket.resume(), "close")]);
  });

  t.test(
    `${name} ${inheritsEnvironment ? "gets" : "lacks"} the daemon's environment`,
    async (t) => {
      process.env["HOOK_TEST_KEY"] = "key";
      t.teardown(() => void delete process.env["HOOK_TEST_KEY"]);
      const program = writeScript(t, 'echo "found <$HOOK_TEST_KEY>" >&2; exit 1');
      await t.rejects(
        call(program, new AbortController().signal),
        inheritsEnvironment ? /found <key>/ : /found <>/,
      );
    },
  );
}

t.test("a tool's failure is explained by its first line of stderr", async (t) => {
  const command = ["sh", "-c", "echo no such share. >&2; seq 1000 >&2; exit 32"];
  await t.rejects(
    runCommand(command, new AbortController()),
    /^sh ended with status 32: no such share$/,
  );
});
