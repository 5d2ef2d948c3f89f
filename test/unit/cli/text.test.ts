/** The reader of text files: it gives the same lines for every encoding, and recognizes files that are not text. */
import { hash } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { constants, gzipSync, zstdCompressSync } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import {
  openText,
  readText,
  type TextFormat,
  textOf,
  textProblemOf,
} from '../../../lib/terminal/input/text-input.ts';
import '../../helpers/runner/same-cases.ts';

const form: TextFormat = { what: 'the file', advice: 'Save it as CSV.', lineBytesMax: 2 ** 20 };

async function withFile<T>(
  content: Uint8Array,
  use: (file: string) => Promise<T>,
  name = 'file',
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'ringlet-text-'));
  try {
    const file = join(folder, name);
    await writeFile(file, content);
    return await use(file);
  } finally {
    await rm(folder, { recursive: true });
  }
}

async function readLines(file: string): Promise<(string | null)[]> {
  const input = await openText(file, form);
  try {
    let texts: (string | null)[] = [];
    for await (const lines of input.lines) {
      texts = texts.concat(
        lines.map((line) => (textProblemOf(line) === null ? textOf(line) : null)),
      );
    }
    return texts;
  } finally {
    input.close();
  }
}

const utf16 = (text: string) => Buffer.from(text, 'utf16le');

/** The encodings to test. */
const savings: Readonly<Record<string, (text: string) => Uint8Array>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a BOM': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16': (text) => utf16(`\ufeff${text}`),
  'UTF-16BE': (text) => utf16(`\ufeff${text}`).swap16(),
  'UTF-16 without a BOM': utf16,
  'UTF-16BE without a BOM': (text) => utf16(text).swap16(),
};

test('the text reader returns the same lines for any encoding, line ending and gzip setting [slow]', async (t) => {
  const line = fc.string({
    unit: fc.constantFrom('a', ' ', ',', 'é', '€', '漢', '🛒'),
    maxLength: 9,
  });
  await fc.assert(
    fc.asyncProperty(
      fc.array(line, { maxLength: 5 }),
      fc.constantFrom(...Object.keys(savings)),
      fc.constantFrom('\n', '\r\n', '\r', '\r\r\n'),
      fc.boolean(),
      async (others, saving, lineEnd, isPacked) => {
        const lines = ['bucket,key,value and more of it', ...others, 'the end'];
        const bytes = savings[saving]!(lines.join(lineEnd));
        const read = await withFile(isPacked ? gzipSync(bytes) : bytes, readLines);
        t.deepEqual(read, lines);
      },
    ),
    { numRuns: 100 },
  );
});

test('the text reader handles characters and line endings that span chunk boundaries', async (t) => {
  // In one of the two cases a chunk ends within a character.
  for (const length of [5000, 5001]) {
    const lines = ['a'.repeat(length), '🛒'.repeat(80_000), 'b'];
    for (const [name, save] of Object.entries(savings)) {
      const bytes = save(lines.join('\r\n'));
      t.deepEqual(await withFile(bytes, readLines), lines, name);
    }
  }
  // A chunk ends within the first line end.
  const long = ['a'.repeat(2 ** 18 - 1), 'b', 'c'];
  t.deepEqual(await withFile(Buffer.from(long.join('\r\n')), readLines), long);
  t.deepEqual(await withFile(Buffer.from(long.join('\r')), readLines), long);
});

test('the text reader flags only the lines with invalid encoding or NUL bytes', async (t) => {
  const cp1252 = Buffer.from('a\ncafé\nb\n', 'latin1');
  t.deepEqual(await withFile(cp1252, readLines), ['a', null, 'b']);
  t.is(await withFile(cp1252, (file) => readText(file, form, 100)), 'a\ncaf\ufffd\nb');
  t.deepEqual(await withFile(Buffer.from('a line\nb\0\n'), readLines), ['a line', null]);
  const lone = utf16('\ufeffa\n\ud800b\nc');
  t.deepEqual(await withFile(lone, readLines), ['a', null, 'c']);
  t.deepEqual(
    await withFile(lone.subarray(0, -1), readLines),
    ['a', null, null],
    'the file ends in a truncated character',
  );
  t.deepEqual(await withFile(Buffer.of(), readLines), []);
});

test('the text reader turns random bytes into well-formed lines or an InputError [slow]', async (t) => {
  const start = fc.constantFrom(
    '',
    'a\n',
    '\x1f\x8b\x08',
    '\xff\xfe',
    '\xfe\xff',
    'PK\x03\x04',
    '\r',
  );
  await fc.assert(
    fc.asyncProperty(start, fc.uint8Array({ maxLength: 40 }), async (start, rest) => {
      const bytes = Buffer.concat([Buffer.from(start, 'latin1'), rest]);
      const lines = await withFile(bytes, readLines).catch((error) => {
        t.is(error.name, 'InputError', error.stack);
        return [];
      });
      t.true(lines.every((line) => line === null || line.isWellFormed()));
    }),
  );
});

test('the text reader strips byte order marks inside concatenated files', async (t) => {
  t.deepEqual(await withFile(Buffer.from('\ufeffa\n\ufeffb\n'), readLines), ['a', 'b']);
});

const start = (text: string) => Buffer.from(text.padEnd(1000, '\x01\x02'), 'latin1');

const others: [content: Buffer, message: RegExp, name?: string][] = [
  [start('PK\x03\x04'), /\.xlsx is an Excel workbook\. Save it as CSV\.$/, 'Online Retail.xlsx'],
  [start('PK\x03\x04…[Content_Types].xml…xl/workbook.xml'), /an Excel workbook\. Save/],
  [start('PK\x03\x04'), /a zip archive\. Extract it first\.$/, 'data.zip'],
  [start('PK\x03\x04'), /a zip archive or an Excel workbook/],
  [start('PK\x03\x04…word/document.xml'), /a Word document/],
  [
    start('\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1'),
    /a legacy or password-protected Excel workbook\. Save/,
  ],
  [start('%PDF-1.7'), /a PDF file\. Save it as CSV\.$/],
  [start('SQLite format 3\0'), /an SQLite database\. .*`ringlet export`/],
  [start('{\\rtf1\\ansi'), /a rich text file/],
  [start('\n<!DOCTYPE HTML>'), /an HTML page/],
  [start(`${'a'.repeat(257)}ustar`), /a tar archive\. Extract/],
  [start('\xff\xfe\0\0a\0\0\0'), /encoded as UTF-32\. Save it as UTF-8\.$/],
  [start('version https://git-lfs.github.com/spec/v1'), /git lfs pull/],
  [Buffer.alloc(1000), /is not a text file/],
];

for (const [content, message, name] of others) {
  test(`the text reader rejects an unsupported file type with ${message}${name === undefined ? '' : `, ${name}`}`, async (t) => {
    for (const bytes of [content, gzipSync(content), zstdCompressSync(content)]) {
      await t.throwsAsync(withFile(bytes, readLines, name), { name: 'InputError', message });
    }
  });
}

test('the text reader explains invalid gzip data and unreadable paths', async (t) => {
  const packed = gzipSync(Buffer.from('a line\n'.repeat(1000)));
  const refuse = (bytes: Uint8Array, message: RegExp) =>
    t.throwsAsync(withFile(bytes, readLines), { name: 'InputError', message });
  await refuse(
    packed.subarray(0, -10),
    /the gzip data is truncated\. Copy or download the file again\.$/,
  );
  await refuse(gzipSync(packed), /compressed twice\. Decompress it first\.$/);
  await refuse(zstdCompressSync(packed), /compressed twice/);
  await refuse(packed.fill(0, 20, 30), /file: /);
  await t.throwsAsync(readLines(tmpdir()), { message: /Cannot read the file: .* is a directory/ });
  await t.throwsAsync(readLines('/nowhere/at/all'), { message: /Cannot read the file: ENOENT/ });
});

const skippableFrame = Buffer.of(0x50, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 7, 7);
const withChecksum = { params: { [constants.ZSTD_c_checksumFlag]: 1 } };

test('the text reader reads every frame of a zstd file', async (t) => {
  // The frames have raw, run-length and compressed blocks, and the last one spans several chunks.
  const noise = Array.from({ length: 12_000 }, (_, index) => hash('sha256', `${index}`));
  const texts = ['a\n', '', `${'b'.repeat(400_000)}\n`, noise.join('\n')];
  const frames = texts.map((text, index) => zstdCompressSync(text, index % 2 ? withChecksum : {}));
  for (const parts of [frames, frames.flatMap((frame) => [skippableFrame, frame])]) {
    t.deepEqual(await withFile(Buffer.concat(parts), readLines), texts.join('').split('\n'));
  }
});

test('the text reader rejects zstd data that is truncated or followed by other data', async (t) => {
  const frame = zstdCompressSync('a line\n'.repeat(1000), withChecksum);
  const refuse = (rest: Uint8Array, message: RegExp) =>
    t.throwsAsync(withFile(Buffer.concat([frame, rest]), readLines), {
      name: 'InputError',
      message,
    });
  for (let length = 1; length < frame.length; length++) {
    await refuse(frame.subarray(0, length), /the zstd data is truncated\. Copy or download/);
  }
  await refuse(Buffer.from('more text\n'), /a zstd frame is followed by other data/);
  await refuse(Buffer.from(frame).fill(0, frame.length - 4), /^Cannot decompress .*checksum/);
});

test('the text reader advises decompressing zstd data whose window is too large', async (t) => {
  // The frame has the given window descriptor and one raw block with the text "a\n".
  const frameOf = (windowLog: number) =>
    Buffer.of(0x28, 0xb5, 0x2f, 0xfd, 0, (windowLog - 10) << 3, 0x11, 0, 0, 0x61, 0x0a);
  t.deepEqual(await withFile(frameOf(27), readLines), ['a']);
  await t.throwsAsync(withFile(frameOf(28), readLines), {
    name: 'InputError',
    message: /window is larger than 128 MiB\. Decompress it first/,
  });
});

test('the text reader enforces its line and file size limits, even for a gzip bomb [slow]', async (t) => {
  const message = /^Line 2 of .* is longer than the limit of 1 MiB\./;
  for (const character of ['x', '\r']) {
    // Gzip compresses these 64 MB to 64 KB.
    const bomb = gzipSync(Buffer.from(`a\n${character.repeat(2 ** 26)}`), { level: 1 });
    await t.throwsAsync(withFile(bomb, readLines), { name: 'InputError', message });
  }
  const returns = Buffer.alloc(2 ** 18, '\r');
  t.is((await withFile(returns, readLines)).length, 2 ** 18);
  const ends = Buffer.alloc(2 ** 20, '\n');
  t.is(await withFile(ends, (file) => readText(file, form, 2 ** 20)), '\n'.repeat(2 ** 20 - 1));
  const long = Buffer.alloc(200, 'a\n');
  await t.throwsAsync(
    withFile(long, (file) => readText(file, form, 100)),
    { message: /larger than/ },
  );
});
