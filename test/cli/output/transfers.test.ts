import t from "tap";
import { bindHandlers } from "../../../src/api/server/handler.ts";
import { watchTransfers } from "../../../src/cli/output/transfer-watch.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import type { ImageDeps } from "../../../src/features/images/io/image-deps.ts";
import { ImageFetcher } from "../../../src/features/images/io/image-fetcher.ts";
import { imageHandlers } from "../../../src/features/images/io/image-handlers.ts";
import { ImagePeers } from "../../../src/features/images/io/image-peers.ts";
import { serveImages } from "../../../src/features/images/io/serve-images.ts";
import { Cell, nodeId, taskId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";
import { quietSession } from "../views.ts";

t.test("any node reports the pulls of all nodes with their sizes", async (t) => {
  const names = ["n1", "n2"];
  const put = { kind: "put_services", specs: [serviceSpec()], nowMs: 0 } as const;
  const tasks = names.map((name) => task({ id: taskId(name), nodeId: nodeId(name) }));
  const state = new Cell({
    ...applyAll([put], clusterOf(...names)),
    tasks: new Map(tasks.map((each) => [each.id, each])),
  });
  const reports = new Map(names.map((name) => reportEntry(name, { runtime: "docker" })));
  const observations = new Cell({ ...noObservations, reports });
  const hub = createMemoryNetwork();
  const { signal } = new AbortController();
  const nodes = names.map((node, index) => {
    const peers = new ImagePeers({
      clock: systemClock,
      network: hub.join(nodeId(node)),
      state,
      observations,
    });
    const parts = { state, peers, signal } as unknown as ImageDeps;
    const fetcher = new ImageFetcher(parts);
    const progress = { bytes: (index + 1) * 2 ** 20, totalBytes: 8 * 2 ** 20 };
    fetcher.transfers = () => [{ image: "web:1", node, from: null, step: "pulling", ...progress }];
    serveImages(parts, fetcher);
    return bindHandlers(imageHandlers, parts);
  });

  const watchThrough = async ({ imageTransfers }: (typeof nodes)[number]) => {
    const call = (_route: string, request: never) => imageTransfers.handle(request);
    const lines: string[] = [];
    const polled = Promise.withResolvers<void>();
    const note = (line: string) => {
      lines.push(line.trim());
      polled.resolve();
    };
    const session = quietSession({ call } as unknown as Session["client"], { note });
    using _watch = watchTransfers(session, { namespace: "shop" });
    await polled.promise;
    return lines;
  };
  for (const lines of await Promise.all(nodes.map(watchThrough))) {
    t.strictSame(lines, [
      "0.0s  web:1 from its registry to n1: 1 MiB of 8 MiB",
      "0.0s  web:1 from its registry to n2: 2 MiB of 8 MiB",
    ]);
  }
});
