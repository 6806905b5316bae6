import { join } from "node:path";
import t, { type Test } from "tap";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { readBackup } from "../../../src/cli/backup/backup-file.ts";
import { createLock, readPassphrasesToOpen } from "../../../src/cli/backup/passphrase.ts";
import { openBackup } from "../../../src/client/backup/encrypted-backup.ts";
import { deriveSeed } from "../../../src/client/backup/restore-secrets.ts";
import { openEnvelope } from "../../../src/features/secrets/io/envelope.ts";
import { assert } from "../../../src/lib/index.ts";
import { quietSession } from "../views.ts";

const flags = { passphraseFile: "phrase" };

function withPassphraseFile(t: Test, phrase: string | Buffer) {
  const notes: string[] = [];
  const session = quietSession({} as ApiClient, {
    workingDirectory: t.testdir({ phrase }),
    note: (text) => notes.push(text),
  });
  return { session, notes };
}

const cases = [
  ["open sesame\r\n", "open sesame", /^$/],
  ["\ufeffopen sesame", "open sesame", /^$/],
  [" open sesame \n", " open sesame ", /starts with a space and ends with a space, so/],
  ["open sesame\n\n", "open sesame\n", /contains a line break, so/],
  ["open\u00a0sesame", "open\u00a0sesame", /contains an invisible character, so/],
] as const;

t.test("a file opens the backup that it locked, with a warning of its unseen parts", async (t) => {
  for (const [phrase, passphrase, warning] of cases) {
    const { session, notes } = withPassphraseFile(t, phrase);
    const lock = await createLock(session, flags);
    t.match(notes.join(""), warning);
    t.notMatch(notes.join(""), "sesame");
    const [first = ""] = await readPassphrasesToOpen(session, flags);
    t.equal(first, passphrase);
    t.ok(deriveSeed({ lock }, [first]));
  }
});

t.test("a file that is empty or not UTF-8 locks no backup", async (t) => {
  for (const [phrase, message] of [
    ["\ufeff\r\n", /phrase is empty/],
    [Buffer.from("\ufeffopen", "utf16le"), /phrase is not UTF-8 text.* Keep this one unchanged/],
  ] as const)
    await t.rejects(createLock(withPassphraseFile(t, phrase).session, flags), message);
});

/** The files with which release 0.5 wrote the backups in `written-by-0.5/`. */
const text = "Sesam, öffne dich\r\n";
const legacyFiles = {
  bom: Buffer.from(`\ufeff${text}`),
  utf16: Buffer.from(`\ufeff${text}`, "utf16le"),
  latin1: Buffer.from(text, "latin1"),
};

for (const [name, phrase] of Object.entries(legacyFiles)) {
  t.test(`a backup of 0.5 opens with its passphrase file: ${name}`, async (t) => {
    const { session } = withPassphraseFile(t, phrase);
    const { content, seed } = openBackup(
      await readBackup(session, join(import.meta.dirname, `written-by-0.5/${name}.json`)),
      name,
      await readPassphrasesToOpen(session, flags),
    );
    const [secret] = content.values ?? [];
    assert(seed && typeof secret?.body === "object", "the backup has a sealed secret");
    t.equal(openEnvelope(secret, secret.body, seed).toString(), "hunter2");
  });
}
