import t from "tap";
import { formatHostPorts } from "../../../src/api/views/host-ports.ts";
import type { TaskStatus } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";

const port = { target: 80, protocol: "tcp", mode: "host", appProtocol: "auto" } as const;

t.test("each port that the engine has chosen is shown at its own address", async (t) => {
  const requested = template({ hostPorts: [port, { ...port, address: "127.0.0.1" }] });
  const shown = (address?: string) => {
    const hostPorts = [
      { ...port, hostPort: 32769, address },
      { ...port, hostPort: 32770, address: "127.0.0.1" },
    ];
    return formatHostPorts(requested, { hostPorts } as unknown as TaskStatus, undefined);
  };
  const expected = ["32769->80/tcp", "127.0.0.1:32770->80/tcp"];
  t.strictSame(shown(), expected);
  t.strictSame(shown("10.0.0.5"), expected, "also if the daemon listens on one address");
});
