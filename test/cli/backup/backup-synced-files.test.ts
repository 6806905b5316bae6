import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { bindHandlers, type RouteRequest } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { backup, restore } from "../../../src/cli/commands/cluster/backup.ts";
import type { BlobRef } from "../../../src/lib/blob-ref.ts";
import { silentLogger as logger } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { blobHandlers } from "../../../src/node/blob-handlers.ts";
import { fakeHandlers } from "../../api/handlers.ts";
import { serviceSpec, template } from "../../builders.ts";
import { describeBlob, threeMembers } from "../../transport/blobs/members.ts";
import { quietSession, statusWith } from "../views.ts";

async function cluster(t: Test) {
  const members = await threeMembers(t);
  const { content } = members.a;
  const services: ServiceSpec[] = [];
  const header = {
    clusterId: "c",
    index: 7,
    takenAt: "2026-01-01T00:00:00Z",
    isConfirmed: true,
    storage: [],
  };
  const handlers = fakeHandlers({
    status: async () => statusWith({ hasQuorum: true }),
    listValues: async () => [],
    backupHttps: async () => ({}),
    backup: async () => ({ ...header, services }),
    applyServices: async ({ body }: RouteRequest<"applyServices">) => {
      if (!body.dryRun) services.push(...body.services);
      return { index: 8, changes: [] };
    },
  });
  const socketPath = join(members.root, "api.sock");
  const server = await startApiServer({
    handlers: { ...handlers, ...bindHandlers(blobHandlers, content) },
    content,
    socketPath,
    logger,
  });
  t.teardown(async () => await server[Symbol.asyncDispose]());
  const notes: string[] = [];
  const client = createApiClient(socketTransport(socketPath));
  return {
    ...members,
    services,
    notes,
    session: quietSession(client, { note: (line) => notes.push(line) }),
  };
}

function serviceWithBlob(name: string, blob: BlobRef): ServiceSpec {
  const sync = { path: "./conf", pieces: [blob] };
  const mount = {
    kind: "bind",
    source: "./conf",
    target: "/conf",
    readOnly: true,
    delivery: sync,
  } as const;
  return serviceSpec({ name, template: template({ mounts: [mount] }) });
}

await t.test(
  "restore brings synced files into a new cluster, and names services whose files are missing",
  async (t) => {
    const [old, fresh] = [await cluster(t), await cluster(t)];
    const blob = await old.b.content.put([Buffer.from([0, 255, 10])], old);
    const lost = describeBlob(Buffer.from("lost"));
    const web = serviceWithBlob("web", blob);
    old.services.push(
      serviceWithBlob("huge", { ...lost, size: 2 ** 30 }),
      serviceWithBlob("lost", lost),
      web,
    );
    const file = join(old.root, "all.json");
    await t.rejects(backup(old.session, file, { secrets: false }), /written, but is incomplete/);
    t.match(old.notes.join(""), /shop\/lost .* No reachable node.*\n.*shop\/huge .* 160 MiB/);
    await restore(fresh.session, file, { detach: true });
    t.same(fresh.services, [web]);
    t.ok([fresh.a, fresh.b, fresh.c].filter(({ store }) => store.has(blob.digest)).length >= 2);
    t.match(fresh.notes.join(""), /huge is not restored.*\n.*lost is not restored/);
  },
);
