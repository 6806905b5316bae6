import { mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { CodedError, messageOf } from "../../src/lib/index.ts";

t.test("messageOf explains a filesystem error, with its path and code", async (t) => {
  const directory = t.testdir({ file: "" });
  const errorFrom = (act: () => unknown): string => {
    try {
      act();
      return "";
    } catch (error) {
      return messageOf(error);
    }
  };
  const file = join(directory, "file");
  const missing = join(directory, "missing");
  t.equal(
    errorFrom(() => openSync(missing, "r")),
    `${missing}: it does not exist [ENOENT, open]`,
  );
  t.equal(
    errorFrom(() => mkdirSync(file)),
    `${file}: it already exists [EEXIST, mkdir]`,
  );
  t.equal(
    errorFrom(() => readFileSync(directory)),
    "it is a directory [EISDIR, read]",
  );
  t.match(
    errorFrom(() => writeFileSync(join(file, "below"), "")),
    /below: a component of its path is not a directory \[ENOTDIR, open\]/,
  );
  t.match(
    errorFrom(() => writeFileSync("/dev/full", "x")),
    /^the disk is full \(free some space\) \[ENOSPC, write\]$/,
  );
});

t.test("messageOf keeps the message of any other error", async (t) => {
  t.equal(messageOf(new CodedError("full", "It is full.")), "It is full.");
  t.equal(messageOf(Object.assign(new Error("no"), { code: "ENOSPC" })), "no");
  const refused = Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" });
  t.equal(messageOf(Object.assign(refused, { syscall: "connect" })), "connect ECONNREFUSED");
  const socket = Object.assign(new Error("connect ENOENT /run/x.sock"), { code: "ENOENT" });
  t.equal(messageOf(Object.assign(socket, { syscall: "connect" })), "connect ENOENT /run/x.sock");
  t.equal(messageOf("text"), "text");
});
