import t from "tap";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { createLock, readPassphrase } from "../../../src/cli/backup/passphrase.ts";
import { quietSession } from "../views.ts";

const cases = [
  ["open sesame\r\n", "open sesame", /^$/],
  ["\ufeffopen sesame", "\ufeffopen sesame", /in phrase starts with a byte-order mark, so/],
  [" open sesame \n", " open sesame ", /starts with a space and ends with a space, so/],
  ["open sesame\n\n", "open sesame\n", /contains a line break, so/],
  ["open\u00a0sesame", "open\u00a0sesame", /contains an invisible character, so/],
  [Buffer.from("\ufeffo", "utf16le"), "fffe6f00", /phrase looks like UTF-16/],
] as const;

t.test("a backup warns of the unseen parts of its passphrase, and keeps them", async (t) => {
  for (const [phrase, passphrase, warning] of cases) {
    const notes: string[] = [];
    const session = quietSession({} as ApiClient, {
      workingDirectory: t.testdir({ phrase }),
      note: (text) => notes.push(text),
    });
    const flags = { passphraseFile: "phrase" };
    await createLock(session, flags);
    t.match(notes.join(""), warning);
    t.notMatch(notes.join(""), "sesame");
    t.equal(await readPassphrase(session, flags), passphrase);
  }
});
