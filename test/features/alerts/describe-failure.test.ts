import t from "tap";
import { imageNotFoundError } from "../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { resolveArgv } from "../../../src/agent/runtime/io/process/process-command.ts";
import { describeExit, emptyTaskRecord } from "../../../src/agent/task-record.ts";
import { redactStop } from "../../../src/api/views/redact.ts";
import { isInterruption } from "../../../src/api/views/rollout/replica-failures.ts";
import { describeFailureForAlert } from "../../../src/features/alerts/describe-failure.ts";
import { parseLegacyFailure } from "../../../src/model/reasons/legacy/failures.ts";
import type { Audience } from "../../../src/model/reasons/redact.ts";
import { recordStop, stopFailureOf } from "../../../src/model/state/stored-reasons.ts";
import { template } from "../../builders.ts";
import { uncoded } from "../../model/reasons/uncoded.ts";

/** Uses the agent's real message, so that a change to it shows up here. */
function exitMessage(overrides: Partial<Parameters<typeof describeExit>[2]>, name = ""): string {
  const state = { kind: "exited", exitCode: 1, isOomKilled: false, error: "" } as const;
  const end = { ...state, finishedAtMs: 0, lastOutput: "", ...overrides };
  return describeExit(emptyTaskRecord, { name, role: "main" }, end).failure.message;
}

function describe(message: string, audience?: Audience): readonly string[] {
  const context = { audience, template: template(), node: "n2", isRepeated: true };
  const {
    reason,
    predicate,
    remedy,
    actions = [],
  } = describeFailureForAlert(parseLegacyFailure(message), context);
  return [reason, predicate(2), remedy, ...actions.map(({ command }) => command)];
}

// The literal messages are in the wording of 0.2, which the legacy parser reads.
t.test("a task's failure message becomes a cause and a remedy", async (t) => {
  const cases: readonly (readonly [message: string, ...start: string[]])[] = [
    [
      exitMessage({ lastOutput: 'Cannot read "a". Giving up.' }, "cache"),
      "crash_loop",
      'keep exiting with code 1 in container cache, after printing "Cannot read "a". Giving up."',
    ],
    [
      "The container was stopped: Its post_start hook 1 (a) failed: no",
      "unhealthy",
      "fail the post_start hook 1 (a): no",
    ],
    [
      "The container web cannot be started: mkdir /var/lib/docker/x: no space left on device",
      "start_failed",
      "cannot start: mkdir /var/lib/docker/x: no space left on device",
      "Free disk space on n2.",
    ],
    [exitMessage({ exitCode: 137 }), "crash_loop", "keep being killed externally"],
    [
      exitMessage({ exitCode: 137, isOomKilled: true }),
      "out_of_memory",
      "keep being killed because n2 ran out of memory",
    ],
    [
      imageNotFoundError("registry.test/web:1", "unauthorized", undefined).message,
      "image_unavailable",
      "cannot start: the image registry.test/web:1 cannot be pulled: unauthorized",
      "Correct the image name or, if the image is private, add credentials for its registry.",
      "skein registry login registry.test",
    ],
    [
      imageNotFoundError("registry.test/web:1", "dial tcp: connection refused", undefined).message,
      "image_unavailable",
      "cannot start: the image registry.test/web:1 cannot be pulled: dial tcp: connection refused",
      "Make the registry reachable from the nodes, or correct the image name and redeploy.",
    ],
    [
      "The container is unhealthy: GET /up answered with status 500.",
      "unhealthy",
      "fail the health check: GET /up answered with status 500",
    ],
    [
      "It does not listen yet on port 80, or only on its own localhost. It listens on port 3000: if that is meant, name it in the Compose file.",
      "not_listening",
      "do not listen on port 80, but on 3000",
    ],
    [
      "The port 53 of this machine is taken, so the container shop-dns-1 cannot start: free it, or publish another.",
      "start_failed",
      "cannot start: port 53 is in use on n2",
      "Free it, or publish another.",
    ],
    [
      'The container c cannot be started: failed to create shim task: OCI runtime create failed: exec: "serve": executable file not found in $PATH: unknown',
      "start_failed",
      'cannot start: exec: "serve": executable file not found in $PATH',
      "Correct command or entrypoint in the Compose file or the image, and redeploy: the first item must be an executable.",
    ],
    [
      `The process runtime has no container images, and web:1@sha256:${"a".repeat(64)} is neither a folder nor a program of this machine: give a path.`,
      "image_unavailable",
      "cannot start on n2: the process runtime has no container images, and web:1 is neither a folder nor a program of this machine",
    ],
    [
      "The command serve is not an executable file of this machine.",
      "start_failed",
      "cannot start on n2: the command serve is not an executable file of this machine",
    ],
    [
      "This machine's engine has no driver nfs for the volume a. Install it on this machine.",
      "start_failed",
      "cannot start on n2: this machine's engine has no driver nfs for the volume a",
      "Install it on this machine.",
    ],
    [
      "The image web:1 is for linux/arm64, and this machine is linux/amd64. Build it anew.",
      "image_unavailable",
      "cannot start on n2: the image web:1 is for linux/arm64, and this machine is linux/amd64",
    ],
    [
      exitMessage({ lastOutput: "No GPU in this machine" }),
      "crash_loop",
      'keep exiting with code 1, after printing "No GPU in this machine"',
    ],
    [
      "The command unshare is missing: install util-linux.",
      "start_failed",
      "cannot start: the command unshare is missing: install util-linux",
    ],
    [
      "Something new of a later version.",
      "start_failed",
      "cannot start: something new of a later version",
    ],
  ];
  for (const [message, ...start] of cases) {
    t.strictSame(describe(message).slice(0, start.length), start);
  }
  t.ok(
    isInterruption(parseLegacyFailure(exitMessage({ isInterrupted: true }))),
    "an engine shutdown counts as an interruption",
  );
});

t.test("text that is redacted in a task's message is also redacted in its alert", async (t) => {
  for (const message of [
    "The container is unhealthy: The command ended with exit code 1. Bad login. Tried hunter2",
    "The container is unhealthy: The check of the image ended with exit code 1. Tried hunter2",
    "The container is unhealthy: Its post_start hook 1 (login hunter2) failed: no",
    "The container was stopped: Its post_start hook 1 (login hunter2) failed: no",
    "The container is unhealthy: GET /up?key=hunter2 answered with status 500.",
    'The container c cannot be started: exec: "run. With hunter2": not found',
    "The command run. With hunter2 is not an executable file of this machine.",
    "The command run hunter2. Then: give hunter2 is not an executable file of this machine.",
    'The container c cannot be started: exec: "run: give hunter2": not found',
    "The command run hunter2 and what was cut o",
  ]) {
    const texts = describe(message);
    t.match(texts.join(), "hunter2");
    t.notMatch(describe(message, "viewer").join(), "hunter2");
  }
});

t.test("a command is redacted for viewers even in a truncated message", async (t) => {
  const message = `The command run hunter2 ${"x".repeat(600)} is not an executable file.`;
  const failure = { ...uncoded(message), reason: "command_not_found" } as const;
  for (const hasRecord of [false, true]) {
    const { reason, record } = recordStop({ code: "not_started", node: "n3" }, { failure });
    const stopped = {
      desired: "stopped",
      stopReason: reason,
      ...(hasRecord && record && { stopRecord: record }),
    } as const;
    const view = redactStop({ stopReason: reason, stopFailure: stopFailureOf(stopped) }, "viewer");
    t.equal(view.stopReason, "Failed: The command <hidden by skein> is not an executable file.");
    t.notMatch(JSON.stringify(view), "hunter2");
  }
});

t.test("the error for a missing program omits its arguments", async (t) => {
  const invalid = { ...template(), image: "/usr/bin", command: ["serve --password hunter2"] };
  await t.rejects(resolveArgv(invalid, {}), {
    message: "The command serve … is not an executable file on this node.",
  });
});
