import t from "tap";
import { evacuateImages } from "../../../src/features/images/io/evacuate-images.ts";
import { type ImagePeer, ImagePeers } from "../../../src/features/images/io/image-peers.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { threeMembers } from "../../transport/blobs/members.ts";

const built = (id: string) => `web:1@content:${id.repeat(64)}`;

t.test(
  "evacuateImages copies the images that only the leaving node has to one that can run them",
  async (t) => {
    const { a, signal } = await threeMembers(t);
    const specs = ["1", "2", "3"].map((id) =>
      serviceSpec({ name: `s${id}`, template: template({ image: built(id) }) }),
    );
    const state = new Cell(applyAll([{ kind: "put_services", specs, nowMs: 0 }], clusterOf("a")));
    const nodes = Object.entries({ a: "linux/amd64", b: "linux/arm64", c: "linux/amd64" }).map(
      ([name, platform]) => ({ id: nodeId(name), name, platform }),
    );
    const held = new Set([`a ${built("1")}`, `a ${built("2")}`, `c ${built("2")}`]);
    const taken: string[] = [];
    const observations = new Cell(noObservations);
    const peers = Object.assign(
      new ImagePeers({ state, observations, network: a.network, clock: systemClock }),
      {
        nodes: () => nodes,
        request: async ({ name, platform }: ImagePeer, { kind, image }: Record<string, string>) => {
          if (kind === "take") return taken.push(`${name} ${image}`);
          return held.has(`${name} ${image}`) ? { platform } : null;
        },
      },
    );
    await evacuateImages({ state, peers }, nodeId("a"), { signal });
    t.strictSame(taken, [`c ${built("1")}`]);
    nodes.pop();
    await t.rejects(
      evacuateImages({ state, peers }, nodeId("a"), { signal }),
      /no other node can run/,
    );
  },
);
