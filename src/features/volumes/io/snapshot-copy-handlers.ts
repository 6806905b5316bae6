// The route and the peer RPC that copy a volume's snapshot into a new plain volume.

import { z } from "zod";
import { ApiError } from "../../../api/contract/index.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import { checkVolumeOwnership } from "../../../api/server/rbac/admission.ts";
import { unfiltered } from "../../../api/server/rbac/checks.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import type { StreamClient } from "../../../transport/index.ts";
import type { FillVolume } from "./fill-directory.ts";
import { findNode, refuseExistingVolume, type VolumeContext } from "./find-volumes.ts";
import { serveVolumeRpc } from "./volume-rpc.ts";

const protocol = {
  id: "/skein/snapshot-copy/1",
  request: z.object({
    volume: z.string(),
    snapshot: z.string(),
    name: z.string(),
    author: z.string(),
  }),
  response: z.enum(["copying", "done"]),
};

type Deps = VolumeContext & {
  readonly copy: StreamClient<z.infer<typeof protocol.request>, string>;
};

export const snapshotCopyHandlers: Handlers<"snapshotCopy", Deps> = {
  copySnapshot: {
    permission: {
      role: "deploy",
      authorize: ({ params, body }, scope) => {
        for (const { volume } of [params, body]) checkVolumeOwnership(scope, volume);
      },
      filter: unfiltered,
    },
    audit: ({ params, body }, { node }) =>
      auditEntry(
        "restore",
        { kind: "volume", name: params.volume },
        `snapshot ${params.snapshot}`,
        `as ${body.volume} on ${node}`,
      ),
    async *handle({ params, body, author, signal }, deps) {
      const [node, name] = [findNode(deps, body.node), body.volume];
      await deps.catchUp({ signal });
      await refuseExistingVolume(deps, name, { signal });
      for await (const step of deps.copy(node.id, { ...params, name, author }, { signal }))
        yield { step, volume: name, node: node.name };
    },
  },
};

export function serveSnapshotCopies(context: VolumeContext, fillVolume: FillVolume) {
  const copy = serveVolumeRpc(context, protocol, async function* (request, options) {
    const { volume, snapshot, name, author } = request;
    const group = groupOfVolume(context.state.get(), volume);
    using pin = group && (await context.pools?.pinSnapshot(group.id, snapshot, options));
    if (!pin?.snapshot.volumes.includes(volume)) {
      throw new ApiError(
        "not_found",
        `The snapshot ${snapshot} does not have ${volume}. Choose a later one: skein volume snapshots ${volume}`,
      );
    }
    yield "copying" as const;
    await fillVolume(
      { volume: name, purpose: "restored", replace: false, namespace: group?.namespace, author },
      async (directory, options) => {
        await runProgram(["cp", "-aT", pin.pathOf(volume), directory], options);
      },
      options,
    );
    yield "done" as const;
  });
  return bindHandlers(snapshotCopyHandlers, { ...context, copy });
}
