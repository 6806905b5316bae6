import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import t from "tap";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { encodeControlFrame } from "../../../../src/proxy/control-frames.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { absorbErrors } from "../../../../src/proxy/io/sockets/connect-tcp.ts";
import { indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import { checkOutRelease, releases } from "../../../released/release.ts";
import {
  configuration,
  freePort,
  local,
  plan,
  published,
  shortDirectory,
  until,
} from "../../fixtures/harness.ts";
import { echo, startEcho } from "../../fixtures/mesh-pair.ts";

const proxyMain = join(import.meta.dirname, "../../fixtures/proxy-main.ts");

t.setTimeout(300_000);

for (const name of ["0.1", "0.2", "0.3", "0.4", "0.5"] as const) {
  const { commit } = releases[name];
  const program = checkOutRelease(shortDirectory(t), commit);
  const skip = program === undefined && `this checkout does not have commit ${commit}`;

  t.test(
    `a proxy of ${name} is replaced, except during a verification`,
    { skip, timeout: 120_000 },
    async (t) => {
      const socketPath = join(shortDirectory(t), "proxy.sock");
      const settings = await configuration("n1");
      const port = await freePort();
      const routes = plan({
        publishedPorts: [published(port, [local("a", await startEcho(t))], "tcp")],
      });
      const openConnection = () => {
        const socket = connect({ host: "127.0.0.1", port });
        absorbErrors(socket);
        t.teardown(() => socket.destroy());
        return socket;
      };

      const main = join(String(program), "../../test/proxy/fixtures/proxy-main.ts");
      const old = spawn(process.execPath, [main, socketPath], { stdio: "ignore" });
      const exited = once(old, "exit");
      t.teardown(() => old.kill("SIGKILL"));
      // The socket's file appears before the proxy listens on it.
      const isListening = () => {
        const probe = connect(socketPath);
        return once(probe, "connect")
          .then(
            () => true,
            () => false,
          )
          .finally(() => probe.destroy());
      };
      await until(isListening, "the old proxy listens");
      // Stands in for its daemon, since the current client cannot read all of its responses.
      const control = connect(socketPath);
      for (const body of [
        { kind: "configure", configuration: settings },
        { kind: "table", table: { ...routes, version: 1 } },
      ] as const) {
        control.write(encodeControlFrame({ id: 1, body }));
        await once(control, "data");
      }
      control.destroy();
      const socket = openConnection();
      t.equal(await echo(socket, "old"), "old");

      const options = {
        socketPath,
        command: [process.execPath, proxyMain, socketPath],
        configuration: settings,
        logger: silentLogger,
        clock,
      };
      await t.rejects(startProxyClient({ ...options, isVerifying: true }), {
        code: "proxy_unsupported",
        message: /too old to hand over.*skein proxy --stop/,
      });
      t.equal(await echo(socket, "untouched"), "untouched");

      const proxy = await startProxyClient(options);
      t.teardown(() => proxy.stop());
      t.not(proxy.pid.get(), old.pid);
      const { problems } = await proxy.setTable(indexTable(routes), new AbortController());
      t.strictSame(problems, []);
      t.strictSame(proxy.warnings(), []);
      t.equal(await echo(openConnection(), "new"), "new");
      await exited;
    },
  );
}
