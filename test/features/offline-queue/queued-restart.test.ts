import t from "tap";
import {
  decodeQueue,
  encodeQueue,
  type QueueableCommand,
  rebaseQueuedChange,
  withVersionPreconditions,
} from "../../../src/features/offline-queue/queued-change.ts";
import { assert } from "../../../src/lib/index.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { compileProject, FakeProject } from "../../scheduler/fake-project.ts";

t.test(
  "a queued deploy keeps its restarts, and a change queued after it still applies",
  async (t) => {
    const shop = new FakeProject();
    shop.deploy({ web: "web:1" });
    const commands: readonly QueueableCommand[] = [
      { kind: "put_services", specs: compileProject({ web: "web:1" }), restart: [web], nowMs: 1 },
      { kind: "scale_service", service: web, replicas: 3, nowMs: 1 },
    ];
    const changes = commands.map((command, at) => ({
      number: at + 1,
      proposalId: `p${at}`,
      author: "",
      takenAtMs: 1,
      command: withVersionPreconditions(command, shop.state),
    }));
    const [deploy, scale] = decodeQueue(encodeQueue({ next: 3, changes }))?.changes ?? [];
    assert(deploy !== undefined && scale !== undefined, "the queue can be read");
    shop.submit(deploy.command);
    t.equal(shop.state.services.get(web)?.revisions?.at(-1)?.cause, "restart");
    t.throws(() => shop.submit(scale.command), /shop\/web/);
    shop.submit(rebaseQueuedChange(scale, deploy.command, shop.state.index).command);
    shop.run(60_000);
    t.equal(shop.serving().length, 3);
  },
);
