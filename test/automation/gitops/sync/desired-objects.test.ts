import t from "tap";
import { listDesiredObjects } from "../../../../src/automation/gitops/sync/desired-objects.ts";

t.test("a Gateway is applied after its class and before its routes", async (t) => {
  const objects = ["HTTPRoute", "Gateway", "GatewayClass"].map((kind) => {
    const metadata = { name: "edge", namespace: kind === "GatewayClass" ? "" : "shop" };
    const object = { apiVersion: "gateway.networking.k8s.io/v1", kind, metadata };
    return { object, place: "routes.yaml", digest: kind };
  });
  t.strictSame(
    listDesiredObjects({ format: "manifests", objects }, "shop").map(({ kind }) => kind),
    ["GatewayClass", "Gateway", "HTTPRoute"],
  );
});
