/**
 * Detects a file's type from its first bytes: text in one of the supported encodings, gzip, zstd, or
 * an unsupported format that an error message can name.
 */
import { zstdFrameTypeOf } from './zstd-frames.ts';

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

export type Compression = 'gzip' | 'zstd';

type FileKind =
  | { readonly type: 'text'; readonly encoding: Encoding }
  | { readonly type: Compression }
  | { readonly type: 'other'; readonly what: string; readonly advice: Remedy };

/**
 * The advice for an unsupported file: save it in the expected format, unpack it, or the custom
 * sentence in `say`.
 */
export type Remedy = 'save' | 'unpack' | { readonly say: string };

/** This many bytes suffice to recognize gzip, zstd and the encodings of text. */
export const KIND_BYTES_MIN = 4;

const UTF_32 = { say: 'Save it as UTF-8.' };

/** The magic numbers of unsupported file types. Each character of a pattern matches one byte. */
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

/**
 * The document formats that are zip archives. They are recognized by the file name or by one of the
 * first archive entries.
 */
const ZIPPED: readonly (readonly [name: RegExp, entry: string, what: string])[] = [
  [/\.xls[xmb]$/i, 'xl/', 'an Excel workbook'],
  [/\.ods$/i, 'opendocument.spreadsheet', 'an OpenDocument spreadsheet'],
  [/\.numbers$/i, 'Index/Document.iwa', 'a Numbers spreadsheet'],
  [/\.docx$/i, 'word/', 'a Word document'],
];

/** The number of leading bytes in which NUL bytes are counted to detect UTF-16. */
const NUL_BYTES = 4096;

/**
 * A file with a smaller fraction of NUL bytes is treated as UTF-8. Otherwise, it is UTF-16 or
 * binary.
 */
const NUL_FRACTION_MIN = 1 / 4;

/**
 * In UTF-16 text, nearly all NUL bytes are the high bytes of code units. A file counts as UTF-16
 * only if that holds for at least this fraction of its NUL bytes. The fraction is below 1 because a
 * few characters have a low byte of 0.
 */
const SIDE_FRACTION_MIN = 0.95;

/**
 * Detects the type of a file.
 * @param head The first bytes of the file: at least {@link KIND_BYTES_MIN}, unless the file is
 * shorter.
 * @param name The file name, which distinguishes types that begin with the same bytes.
 */
export function kindOf(head: Buffer, name: string): FileKind {
  if (head[0] === 0x1f && head[1] === 0x8b) return { type: 'gzip' };
  if (head.length >= KIND_BYTES_MIN && zstdFrameTypeOf(head) !== null) return { type: 'zstd' };
  const start = head.toString('latin1').replace(/^\xef\xbb\xbf/, '');
  if (/^PK(?:\x03\x04|\x05\x06)/.test(start)) return zipKind(start, name);
  const found = SIGNATURES.find(([pattern]) => pattern.test(start));
  if (found !== undefined) return { type: 'other', what: found[1], advice: found[2] };
  const encoding = encodingOf(head);
  if (encoding === null) return { type: 'other', what: 'not a text file', advice: 'save' };
  return { type: 'text', encoding };
}

function zipKind(start: string, name: string): FileKind {
  const found =
    ZIPPED.find(([pattern]) => pattern.test(name)) ??
    ZIPPED.find(([, entry]) => start.includes(entry));
  if (found !== undefined) return { type: 'other', what: found[2], advice: 'save' };
  if (/\.zip$/i.test(name)) return { type: 'other', what: 'a zip archive', advice: 'unpack' };
  return { type: 'other', what: 'a zip archive or an Excel workbook', advice: 'save' };
}

/**
 * Detects the encoding from the byte order mark, or else from the NUL bytes, because each ASCII
 * character has one in UTF-16. Returns `null` if the file is not text.
 */
function encodingOf(head: Buffer): Encoding | null {
  if (head[0] === 0xff && head[1] === 0xfe) return 'utf-16le';
  if (head[0] === 0xfe && head[1] === 0xff) return 'utf-16be';
  const start = head.subarray(0, NUL_BYTES);
  const zeros = [...start.keys()].filter((index) => start[index] === 0);
  if (zeros.length === 0 || zeros.length < start.length * NUL_FRACTION_MIN) return 'utf-8';
  const oddFraction = zeros.filter((index) => index % 2 === 1).length / zeros.length;
  if (oddFraction > SIDE_FRACTION_MIN) return 'utf-16le';
  return oddFraction < 1 - SIDE_FRACTION_MIN ? 'utf-16be' : null;
}
