/**
 * Finds out from the first bytes of a file whether it is text, and in which encoding, or which other kind of file.
 */

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

type FileKind =
  | { readonly type: 'text'; readonly encoding: Encoding }
  | { readonly type: 'gzip' }
  | { readonly type: 'other'; readonly what: string; readonly remedy: Remedy };

/** The advice about a file of another kind: save it in the expected form, unpack it, or what `say` says. */
export type Remedy = 'save' | 'unpack' | { readonly say: string };

/** This many bytes suffice to recognize gzip and the encodings of text. */
export const KIND_BYTES_MIN = 4;

const UTF_32 = { say: 'Save it as UTF-8.' };

/** Kinds of files by their first bytes. Each character stands for one byte. */
const SIGNATURES: readonly (readonly [start: RegExp, what: string, remedy: Remedy])[] = [
  [/^%PDF-/, 'a PDF file', 'save'],
  [/^\{\\rtf/, 'a rich text file', 'save'],
  [/^\xd0\xcf\x11\xe0/, 'a legacy or password-protected Excel workbook', 'save'],
  [/^PAR1/, 'a Parquet file', 'save'],
  [/^\s*<(?:!doctype )?html/i, 'an HTML page', 'save'],
  [/^<\?xml/, 'an XML file', 'save'],
  [/^(?:\xff\xfe\0\0|\0\0\xfe\xff)/, 'encoded as UTF-32', UTF_32],
  [/^BZh\d/, 'compressed with bzip2', 'unpack'],
  [/^\xfd7zXZ\0/, 'compressed with xz', 'unpack'],
  [/^\x28\xb5\x2f\xfd/, 'compressed with zstd', 'unpack'],
  [/^7z\xbc\xaf/, 'a 7z archive', 'unpack'],
  [/^Rar!\x1a/, 'a RAR archive', 'unpack'],
  [/^[\s\S]{257}ustar/, 'a tar archive', 'unpack'],
  [
    /^SQLite format 3\0/,
    'an SQLite database',
    { say: 'If it belongs to a Ringlet data directory, convert that with `ringlet export` first.' },
  ],
  [
    /^(?:\xe0\x01\0\xea|\$ion_\d)/,
    'a DynamoDB export in the ION format',
    { say: 'Export the table again in the DYNAMODB_JSON format.' },
  ],
  [
    /^version https:\/\/git-lfs/,
    'a Git LFS pointer',
    { say: 'Run `git lfs pull` to download the actual file.' },
  ],
];

/** Kinds of files that are zip archives, by the file's name or by one of the first entries. */
const ZIPPED: readonly (readonly [name: RegExp, entry: string, what: string])[] = [
  [/\.xls[xmb]$/i, 'xl/', 'an Excel workbook'],
  [/\.ods$/i, 'opendocument.spreadsheet', 'an OpenDocument spreadsheet'],
  [/\.numbers$/i, 'Index/Document.iwa', 'a Numbers spreadsheet'],
  [/\.docx$/i, 'word/', 'a Word document'],
];

/** The zero bytes among this many are counted. */
const NUL_BYTES = 4096;

/** With a smaller share of zero bytes the file is UTF-8. With a greater one it is UTF-16, or not text. */
const NUL_SHARE_MIN = 1 / 4;

/** In UTF-16 at least this share of the zero bytes is the same half of a character. A few characters have the other half 0. */
const SIDE_SHARE_MIN = 0.95;

/**
 * Finds out what a file is.
 *
 * @param head The first bytes: at least {@link KIND_BYTES_MIN}, unless the file is shorter.
 * @param name The name of the file. It decides between kinds that begin alike.
 */
export function kindOf(head: Buffer, name: string): FileKind {
  if (head[0] === 0x1f && head[1] === 0x8b) return { type: 'gzip' };
  const start = head.toString('latin1').replace(/^\xef\xbb\xbf/, '');
  if (/^PK(?:\x03\x04|\x05\x06)/.test(start)) return zipKind(start, name);
  const found = SIGNATURES.find(([pattern]) => pattern.test(start));
  if (found !== undefined) return { type: 'other', what: found[1], remedy: found[2] };
  const encoding = encodingOf(head);
  if (encoding === null) return { type: 'other', what: 'not a text file', remedy: 'save' };
  return { type: 'text', encoding };
}

function zipKind(start: string, name: string): FileKind {
  const found =
    ZIPPED.find(([pattern]) => pattern.test(name)) ??
    ZIPPED.find(([, entry]) => start.includes(entry));
  if (found !== undefined) return { type: 'other', what: found[2], remedy: 'save' };
  if (/\.zip$/i.test(name)) return { type: 'other', what: 'a zip archive', remedy: 'unpack' };
  return { type: 'other', what: 'a zip archive or an Excel workbook', remedy: 'save' };
}

/**
 * Finds the encoding by the byte order mark, or by the zero bytes: in UTF-16 one half of each ASCII character is 0.
 * Returns `null` if the file is not text.
 */
function encodingOf(head: Buffer): Encoding | null {
  if (head[0] === 0xff && head[1] === 0xfe) return 'utf-16le';
  if (head[0] === 0xfe && head[1] === 0xff) return 'utf-16be';
  const start = head.subarray(0, NUL_BYTES);
  const zeros = [...start.keys()].filter((index) => start[index] === 0);
  if (zeros.length === 0 || zeros.length < start.length * NUL_SHARE_MIN) return 'utf-8';
  const oddShare = zeros.filter((index) => index % 2 === 1).length / zeros.length;
  if (oddShare > SIDE_SHARE_MIN) return 'utf-16le';
  return oddShare < 1 - SIDE_SHARE_MIN ? 'utf-16be' : null;
}
