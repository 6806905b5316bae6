import t from "tap";
import { translateRunError } from "../../../../src/agent/runtime/io/docker/docker-failures.ts";
import { imageNotFoundError } from "../../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { taskId } from "../../../../src/lib/index.ts";
import { template } from "../../../builders.ts";

const request = { taskId: taskId("t1"), name: "shop-web-1", template: template(), labels: {} };

/** Builds an error as the Docker client throws it. */
function engineError(statusCode: number, reason: string): Error {
  const text = `(HTTP code ${statusCode}) server error - ${reason} `;
  return Object.assign(new Error(text), { statusCode });
}

t.test("distinguishes engine errors from invalid requests", async (t) => {
  const cases: readonly (readonly [string, string])[] = [
    [
      'connection error: desc = "transport: Error while dialing dial unix /run/containerd/containerd.sock: connect: no such file or directory"',
      "engine_unreachable",
    ],
    ["rpc error: code = Unavailable desc = transport is closing: unknown", "engine_unreachable"],
    ['exec: "serve": executable file not found in $PATH: unknown', "invalid_request"],
    ["mkdir /var/lib/docker/overlay2/a: no space left on device", "engine_failed"],
  ];
  for (const [reason, code] of cases) {
    t.match(translateRunError(request, engineError(500, reason)), { code }, reason);
  }
});

t.test("extracts the conflicting host port from each engine's message", async (t) => {
  for (const engineMessage of [
    "Bind for 0.0.0.0:8080 failed: port is already allocated",
    "Bind for :::8080 failed: port is already allocated",
    "Error starting userland proxy: listen tcp4 0.0.0.0:8080: bind: address already in use",
    "failed to bind host port for 0.0.0.0:8080:172.17.0.2:80/tcp: address already in use",
    "failed to bind host port for [::]:8080:[fd00::2]:80/tcp: address already in use",
    "failed to bind host port 127.0.0.1:8080/udp: address already in use",
  ]) {
    const reason = `driver failed programming external connectivity on endpoint web-1 (0123): ${engineMessage}`;
    t.match(
      translateRunError(request, engineError(500, reason)),
      { code: "port_in_use", message: /^The port 8080 of/ },
      engineMessage,
    );
  }
});

t.test("a denied pull suggests skein registry login", async (t) => {
  const formatMessage = (reason: string) =>
    imageNotFoundError("r.test/a:1", reason, undefined).message;
  t.match(formatMessage("no basic auth credentials"), /skein registry login r\.test$/);
  t.notMatch(formatMessage("connection refused"), /login/);
});
