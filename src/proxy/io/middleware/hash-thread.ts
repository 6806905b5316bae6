// A worker thread that verifies passwords against bcrypt, MD5, SHA-1 and Argon2id hashes.

import { argon2Sync, hash as digest, timingSafeEqual } from "node:crypto";
import { parentPort, Worker, workerData } from "node:worker_threads";
import apacheMd5 from "apache-md5";
import { compareSync } from "bcryptjs";
import { detectHashKind } from "../../../model/spec/network/ingress-patterns.ts";

export type PasswordAttempt = { readonly password: Uint8Array; readonly hash: string };

/** Its typings wrongly describe an ES module. */
const md5Crypt = apacheMd5 as unknown as typeof apacheMd5.default;

const role = "password-hasher";

/**
 * Starts a thread that replies to each {@link PasswordAttempt} with whether it matches. The thread
 * runs this file, which stays a separate chunk in the bundle only if it is imported dynamically.
 */
export function startHashThread(): Worker {
  return new Worker(import.meta.filename, { workerData: role, execArgv: [] });
}

if (workerData === role) {
  parentPort?.on("message", ({ password, hash }: PasswordAttempt) => {
    parentPort?.postMessage(matches(Buffer.from(password), hash));
  });
}

function matches(password: Buffer, hash: string): boolean {
  switch (detectHashKind(hash)) {
    case "bcrypt":
      return compareSync(password.toString(), hash);
    case "md5":
      return constantTimeEquals(md5Crypt(password.toString("latin1"), hash), hash);
    case "sha1":
      return constantTimeEquals(`{SHA}${digest("sha1", password, "base64")}`, hash);
    case "argon2id":
      return matchesArgon2(password, hash);
    case undefined:
      return false;
  }
}

function matchesArgon2(message: Buffer, hash: string): boolean {
  const [costs = "", salt = "", sum = ""] = hash.split("$").slice(3);
  const [memory = 0, passes = 0, parallelism = 0] = costs.match(/\d+/g)?.map(Number) ?? [];
  const [nonce, tag] = [Buffer.from(salt, "base64"), Buffer.from(sum, "base64")];
  const parameters = { message, nonce, memory, passes, parallelism, tagLength: tag.length };
  return timingSafeEqual(argon2Sync("argon2id", parameters), tag);
}

function constantTimeEquals(left: string, right: string): boolean {
  return timingSafeEqual(digest("sha256", left, "buffer"), digest("sha256", right, "buffer"));
}
