import { createCipheriv } from "node:crypto";
import t from "tap";
import { loadSodium, shortMaxBytes, textMaxBytes } from "../../../../src/proxy/io/mesh/cipher.ts";
import { Records } from "../../../../src/proxy/io/mesh/records.ts";

const [there, back] = [Buffer.alloc(32, "there"), Buffer.alloc(32, "back")];
const lengths = [0, 1, 63, 64, 65, shortMaxBytes, shortMaxBytes + 1, 72, textMaxBytes, 8];
const textOf = (length: number) => Buffer.alloc(length, `text of ${length} `);

function sealed(texts: readonly Buffer[], sending = there): Buffer[] {
  const records = new Records({ sending, receiving: back });
  return texts.map((text) => Buffer.from(records.seal(text)));
}

function opened(chunks: readonly Buffer[]) {
  const records = new Records({ sending: back, receiving: there });
  const texts: Buffer[] = [];
  const read = (text: Uint8Array) => {
    // As a link does that answers a frame before it has read the next.
    records.seal(Buffer.alloc(text.length));
    return texts.push(Buffer.from(text)) > 0;
  };
  return { isInOrder: chunks.every((chunk) => records.open(chunk, { read })), texts };
}

for (const library of ["node:crypto alone", "libsodium"]) {
  await t.test(`with ${library}`, async (t) => {
    if (library === "libsodium") t.ok(await loadSodium(), "it runs here");

    t.test(
      "a record is its length and ChaCha20-Poly1305, with its number as the nonce",
      async (t) => {
        const texts = [...lengths, ...Array(600).fill(8)].map(textOf);
        const expected = texts.map((text, index) => {
          const [length, nonce] = [Buffer.alloc(4), Buffer.alloc(12)];
          length.writeUInt32BE(text.length);
          nonce.writeUInt32BE(index + 1, 8);
          const cipher = createCipheriv("chacha20-poly1305", there, nonce);
          return Buffer.concat([length, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
        });
        t.ok(Buffer.concat(sealed(texts)).equals(Buffer.concat(expected)));
      },
    );

    t.test("records open wherever the reads cut them", async (t) => {
      const texts = lengths.map(textOf);
      const all = Buffer.concat(sealed(texts));
      for (const size of [1, 3, 20, 21, 1_448, 65_536, all.length]) {
        const chunks = [];
        for (let at = 0; at < all.length; at += size) chunks.push(all.subarray(at, at + size));
        const result = opened(chunks);
        t.ok(
          result.isInOrder && Buffer.concat(result.texts).equals(Buffer.concat(texts)),
          `${size}`,
        );
      }
    });

    for (const length of [72, shortMaxBytes + 1]) {
      const text = textOf(length);
      const [first, second] = sealed([text, text]) as [Buffer, Buffer];

      t.test(`nothing is handed on of ${length} octets with one bit changed`, async (t) => {
        const filling = Buffer.alloc(textMaxBytes);
        const unnoticed = [...first.entries()].filter(([at, octet]) => {
          const changed = Buffer.from(first).fill(octet ^ (1 << (at % 8)), at, at + 1);
          const { isInOrder, texts } = opened([changed, filling]);
          return isInOrder || texts.length > 0;
        });
        t.strictSame(unnoticed, []);
      });

      t.test(`nor of ${length} that are repeated, moved or sent back`, async (t) => {
        t.strictSame(opened([first, first]), { isInOrder: false, texts: [text] });
        t.strictSame(opened([second, first]), { isInOrder: false, texts: [] });
        t.strictSame(opened(sealed([text], back)), { isInOrder: false, texts: [] });
      });
    }
  });
}

t.test("a length beyond the limit is refused before its record is awaited", async (t) => {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(textMaxBytes + 1);
  t.notOk(opened([length]).isInOrder);
});
