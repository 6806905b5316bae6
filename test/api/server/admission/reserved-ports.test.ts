import t from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import type { PortSpec } from "../../../../src/model/spec/index.ts";
import { checkReservedPorts } from "../../../../src/model/state/admission/reserved-ports.ts";
import { isRestrictedNamespace } from "../../../../src/model/state/admission/restricted-namespaces.ts";
import { publishedByFrontends } from "../../../../src/model/state/frontends/frontend.ts";
import type { FrontendPort } from "../../../../src/model/state/frontends/frontend-record.ts";
import {
  type ClusterState,
  type Command,
  noObservations,
} from "../../../../src/model/state/index.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { serviceSpec, template, upgrade } from "../../../builders.ts";
import { objectFields } from "../../../model/state/objects/builders.ts";
import { putFrontend, webPort } from "../../../model/state/objects/frontend-builders.ts";
import { reportEntry } from "../../../model/state/reports.ts";
import { AdmissionFixture, down, port, put } from "./fixture.ts";

const web = serviceKey("shop", "web");
const assign = (name: string, namespace: string | null): Command => ({
  kind: "set_owners",
  owners: [{ kind: "port", name, namespace, isExplicit: true }],
});
const reserve = (name: string) => assign(name, null);
const publish = (fields: Partial<PortSpec>, namespace = "shop") =>
  put(serviceSpec({ namespace, ports: [port(fields)] }));
const onHost = (fields: Partial<PortSpec>) =>
  serviceSpec({ template: template({ hostPorts: [port({ mode: "host", ...fields })] }) });
const expose = (state: ClusterState, fields: Partial<FrontendPort>) =>
  putFrontend(state, "web", { ports: [{ ...webPort, ...fields }] });

const requests: Record<string, (published: number, state: ClusterState) => Command> = {
  "mode ingress": (published) => publish({ published }),
  "a single address": (published) => publish({ published, address: "10.0.0.5" }),
  "a large range": (published) => publish({ published: published - 1, count: 3 }),
  "mode host": (published) => put(onHost({ published })),
  "a range in mode host": (published) =>
    put(onHost({ among: { first: published - 1, last: published + 1 } })),
  "a LoadBalancer": (published, state) =>
    expose(state, { port: published, publication: "requested" }),
  "a node port": (nodePort, state) => expose(state, { nodePort }),
  "a hostPort": (published, state) => {
    const object = objectFields({ kind: "Deployment", namespace: "shop", name: "web" });
    const spec = {
      ...onHost({ published }),
      owner: { kind: object.kind, name: object.name, uid: object.uid },
    };
    return {
      kind: "put_object",
      object,
      spec,
      basedOn: findObject(state, object)?.version ?? 0,
      nowMs: 1,
    };
  },
};

for (const [name, request] of Object.entries(requests)) {
  t.test(`${name} gets the SSH port or a reserved one only once it is assigned`, async (t) => {
    for (const number of [22, 30_022]) {
      const cluster = new AdmissionFixture().admin(reserve("30022/tcp"));
      const command = request(number, cluster.state);
      const refusal = new RegExp(
        `cannot publish port ${number}/tcp: .* skein owner set port ${number}/tcp shop$`,
      );
      t.match(cluster.commit(command), refusal);
      t.throws(() => cluster.admin(command), refusal, "an admin is refused too");
      cluster.admin(assign(`${number}/tcp`, "shop"));
      t.equal(cluster.commit(command), "");
      t.ok(
        isRestrictedNamespace(cluster.admin(reserve("1/tcp")).state, "shop"),
        "the token's use is recorded",
      );
    }
  });

  t.test(`${name} that was published first can still be updated`, async (t) => {
    const cluster = new AdmissionFixture(["shop"], 7);
    cluster.admin(request(22, cluster.state), ...upgrade);
    t.equal(cluster.commit(request(22, cluster.state)), "");
    cluster.admin(request(30_022, cluster.state), reserve("30022/tcp"));
    t.equal(cluster.commit(request(30_022, cluster.state)), "");
  });
}

t.test("the SSH ports that nodes report are refused before the proposal", async (t) => {
  const observations = {
    ...noObservations,
    reports: new Map([reportEntry("n1", { sshPorts: [2200] })]),
  };
  const facts = { state: new AdmissionFixture().state, observations };
  t.match(checkReservedPorts(publish({ published: 22 }), facts), { reason: "port_reserved" });
  t.match(checkReservedPorts(publish({ published: 2200 }), facts), {
    message: /2200\/tcp: it is the SSH port of n1/,
  });
  t.equal(checkReservedPorts(publish({ published: 22, protocol: "udp" }), facts), undefined);
});

t.test("a port on one address does not entitle to the others", async (t) => {
  const cluster = new AdmissionFixture().admin(assign("[fd00::5]:22/tcp", "shop"));
  t.equal(cluster.commit(publish({ published: 22, address: "fd00::5" })), "");
  t.match(cluster.commit(publish({ published: 22 })), /reserved for SSH/);
});

t.test("a rollback does not return to a port that has been reserved since", async (t) => {
  const cluster = new AdmissionFixture().admin(
    put(onHost({ published: 53, protocol: "udp" })),
    put(serviceSpec()),
    reserve("53/udp"),
  );
  t.throws(
    () => cluster.admin({ kind: "roll_back_service", service: web, revision: 1, nowMs: 1 }),
    /53\/udp: an admin has reserved it/,
  );
});

t.test("automatic ports avoid a reserved range, and an assignment is exempt from it", async (t) => {
  const cluster = new AdmissionFixture().admin(
    reserve("30000-32765/tcp"),
    assign("30080/tcp", "shop"),
  );
  cluster.admin(publish({ among: { first: 30_000, last: 32_767 } }));
  t.equal(cluster.state.services.get(web)?.spec.ports[0]?.published, 32_766);
  cluster.admin(expose(cluster.state, { port: 30_080, publication: "requested", nodePort: 0 }));
  t.strictSame(
    publishedByFrontends(cluster.state).map((found) => found.port.published),
    [32_767, 30_080],
  );
});

t.test("an assignment outlasts its use, and only an admin releases a reservation", async (t) => {
  const token = {
    id: "ci",
    role: "deploy",
    secretHash: "",
    expiresAtMs: 9,
    createdAtMs: 0,
  } as const;
  const cluster = new AdmissionFixture().admin(assign("22/tcp", "shop"), reserve("9100/tcp"));
  cluster.admin(publish({ published: 22 }), put(serviceSpec()));
  t.equal(cluster.ownerOf("port 22/tcp"), "shop");
  cluster.admin({ kind: "revoke_token", tokenId: "ci" }, { kind: "put_token", token });
  const release: Command = { kind: "release_owner", resource: { kind: "port", name: "9100/tcp" } };
  t.match(cluster.commit(release), /Only an admin may release/);
  t.equal(cluster.admin(release).commit(publish({ published: 9100 })), "");
});

t.test("a namespace is restricted from a token's first port until its removal", async (t) => {
  const cluster = new AdmissionFixture().admin(publish({ published: 81 }));
  t.notOk(isRestrictedNamespace(cluster.state, "shop"));
  cluster.commit(publish({ published: 81 }));
  t.ok(isRestrictedNamespace(cluster.admin({ kind: "revoke_token", tokenId: "ci" }).state, "shop"));
  t.notOk(isRestrictedNamespace(cluster.admin(down("shop")).state, "shop"));
});
