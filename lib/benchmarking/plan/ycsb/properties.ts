/**
 * Parses Java property files, which is the format of YCSB's workloads. The parser supports
 * comments, all three separators, continuation lines and escapes.
 *
 * Invariant: every property in a file is either returned or causes an error. None is silently
 * skipped.
 */
import { show } from '../../../core/base/check.ts';
import { RingletError } from '../../../core/errors.ts';

/**
 * Property names and values, in the order in which the names first appear. A later value replaces
 * an earlier one.
 */
export type Properties = ReadonlyMap<string, string>;

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

/**
 * Parses the text of a property file.
 * @param text The file's text, in which U+FFFD stands for invalid bytes. These are allowed only in
 * comments.
 * @param source The name of the file, for error messages.
 * @throws {RingletError} RINGLET_OPTION_INVALID, with the file name and line number
 */
export function parseProperties(text: string, source: string): Map<string, string> {
  const properties = new Map<string, string>();
  for (const { line, content } of logicalLines(text)) {
    const keyEnd = findKeyEnd(content);
    const valueStart = /^[ \t\f]*[=:]?[ \t\f]*/.exec(content.slice(keyEnd))![0].length + keyEnd;
    const where = `${source}:${line}`;
    const key = decodeEscapes(content.slice(0, keyEnd), where);
    if (key === '') {
      throw new RingletError('RINGLET_OPTION_INVALID', `${where}: the property has no name`, {
        advice: 'Write each property as name=value.',
      });
    }
    properties.set(key, decodeEscapes(content.slice(valueStart), where));
  }
  return properties;
}

/**
 * Parses `name=value` from a command line.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if the name or `=` is missing
 */
export function parseOverride(text: string): [name: string, value: string] {
  const separator = text.indexOf('=');
  if (separator < 1) {
    throw new RingletError(
      'RINGLET_OPTION_INVALID',
      `Invalid workload property: got ${show(text)}, expected name=value`,
    );
  }
  return [text.slice(0, separator).trim(), text.slice(separator + 1).trim()];
}

interface LogicalLine {
  /** The number of the first physical line in the file, starting at 1. */
  readonly line: number;
  readonly content: string;
}

/** Joins continued lines, and skips blank lines and comments. */
function* logicalLines(text: string): Generator<LogicalLine> {
  const lines = text.split(/\r\n|\n|\r/);
  for (let index = 0; index < lines.length; index++) {
    const first = index;
    let part = trimStart(lines[index]!);
    if (part === '' || part.startsWith('#') || part.startsWith('!')) continue;
    const parts: string[] = [];
    while (isContinued(part)) {
      parts.push(part.slice(0, -1));
      index += 1;
      part = trimStart(lines[index] ?? '');
    }
    yield { line: first + 1, content: parts.join('') + part };
  }
}

function trimStart(line: string): string {
  return line.replace(/^[ \t\f]+/, '');
}

/**
 * True if the line ends with an odd number of backslashes, which continues it. Each pair is just an
 * escaped backslash.
 */
function isContinued(line: string): boolean {
  let start = line.length;
  while (line[start - 1] === '\\') start -= 1;
  return (line.length - start) % 2 === 1;
}

/** Returns the end of the key, which is the index of the first unescaped separator. */
function findKeyEnd(content: string): number {
  for (let index = 0; index < content.length; index++) {
    if (content[index] === '\\') index += 1;
    else if ('=: \t\f'.includes(content[index]!)) return index;
  }
  return content.length;
}

function decodeEscapes(text: string, where: string): string {
  return text.replace(/\\(u[0-9a-fA-F]{4}|.?)/gs, (_, sequence: string) => {
    if (sequence.length === 5) return String.fromCharCode(Number.parseInt(sequence.slice(1), 16));
    if (sequence === 'u') {
      throw new RingletError(
        'RINGLET_OPTION_INVALID',
        `${where}: \\u is not followed by four hexadecimal digits`,
        { advice: 'Complete the escape sequence, or write \\\\ for a literal backslash.' },
      );
    }
    return ESCAPES[sequence] ?? sequence;
  });
}
