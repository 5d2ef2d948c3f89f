/** The reader of text files returns the lines of UTF-8 text, and rejects all other input. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import test from 'ava';
import {
  openText,
  readText,
  type TextFormat,
  textOf,
  textProblemOf,
} from '../../../lib/terminal/input/text-input.ts';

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

const read = (content: string | Uint8Array, name?: string) =>
  withFile(Buffer.from(content), (file) => readText(file, form, 2 ** 20), name);

test('the text reader returns the same lines with any line ending, byte order marks and gzip', async (t) => {
  // The first chunk ends within a character or within a line ending.
  for (const length of [5000, 5001, 2 ** 18 - 1]) {
    const lines = ['a'.repeat(length), '🛒'.repeat(80_000), '', 'b\u2028c'];
    for (const text of [
      lines.join('\n'),
      lines.join('\r\n'),
      lines.join('\r'),
      `\ufeff${lines.join('\n\ufeff')}\n`,
    ]) {
      t.deepEqual(await withFile(Buffer.from(text), readLines), lines);
      t.is(await read(gzipSync(text), 'file.GZ'), lines.join('\n'));
    }
  }
  t.is(await read(''), '');
});

test('the text reader flags only the invalid lines', async (t) => {
  const bytes = Buffer.from('a\ncafé\nb\0\nc\n', 'latin1');
  t.deepEqual(await withFile(bytes, readLines), ['a', null, null, 'c']);
});

const others: Readonly<Record<string, readonly [content: Uint8Array, message: RegExp]>> = {
  'Latin-1': [Buffer.from('a\ncafé', 'latin1'), /^Line 2 of .* is not valid UTF-8/],
  'UTF-16': [Buffer.from('\ufeffa\n', 'utf16le'), /^Line 1 .* file to UTF-8/],
  'UTF-16 without a byte order mark': [Buffer.from('a\n', 'utf16le'), /file to UTF-8/],
  'gzip under another name': [gzipSync('a\n'), /a name that ends in \.gz/],
  zstd: [zstdCompressSync('a\n'), /must use gzip/],
};

for (const [title, [content, message]] of Object.entries(others)) {
  test(`the text reader rejects ${title}, and names the expected format`, async (t) => {
    const error = await t.throwsAsync(read(content), { name: 'InputError', message });
    t.true(error.message.endsWith(form.advice));
  });
}

test('the text reader explains invalid gzip data and unreadable paths', async (t) => {
  for (const content of [gzipSync('a line\n'.repeat(1000)).subarray(0, -4), 'plain text\n'])
    await t.throwsAsync(read(content, 'a.gz'), { name: 'InputError', message: /complete gzip/ });
  await t.throwsAsync(readLines(tmpdir()), { message: /Cannot read the file: .* is a directory/ });
  await t.throwsAsync(readLines('/nowhere/at/all'), { message: /Cannot read the file: ENOENT/ });
});

test('the text reader enforces its line and file size limits, even for a gzip bomb', async (t) => {
  const bomb = gzipSync(`a\n${'x'.repeat(2 ** 24)}`, { level: 1 });
  await t.throwsAsync(read(bomb, 'a.gz'), { message: /^Line 2 .* longer than the limit of 1 MiB/ });
  await t.throwsAsync(read(`${'a'.repeat(1000)}\n`.repeat(1100)), { message: /larger than/ });
});
