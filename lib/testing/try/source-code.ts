/**
 * Reads the application's source around a call site. Functions are recognized by their indentation,
 * which works for formatted JavaScript, TypeScript and Python without a parser for each.
 */
import fs from 'node:fs';
import path from 'node:path';

/** Larger files, and files with a longer line at the call site, are taken to be generated. */
const FILE_BYTES_MAX = 2 * 1024 * 1024;
const LINE_LENGTH_MAX = 500;

const LINES_BEFORE = 2;
const LINES_AFTER = 4;

export interface SourceLine {
  /** The line's text without indentation. */
  readonly text: string;
  /** The statement that contains the line, from its start to the end of the line. */
  readonly statement: string;
  /** The surrounding lines, each with its number. */
  readonly excerpt: readonly (readonly [number: number, text: string])[];
  /** The name of the innermost named function, or an empty string if there is none. */
  readonly functionName: string;
  /** Identifies that function, or the top-level statement if there is no function. */
  readonly functionId: string;
  /** The code of that function or statement, without comments. */
  readonly body: string;
  /** The index of the line among the lines of `body`. */
  readonly bodyLine: number;
}

/** Splits a call site such as `src/cart.ts:12`. An unknown one has no file and line 0. */
export function splitPlace(place: string): { file: string; line: number } {
  const [, file = '', line = '0'] = /^(.*):(\d+)$/.exec(place) ?? [];
  return { file, line: Number(line) };
}

const HEADERS: readonly RegExp[] = [
  /^(?:async\s+)?def\s+(\w+)/,
  /\bfunction\b\s*\*?\s*([\w$]+)\s*[(<]/,
  // A function that is assigned to a variable, a field or a property.
  /^(?:[\w$]+[\s.]+)*(#?[\w$]+)\s*(?::[^=]+=|[:=])\s*(?:async\b|function\b|[\w$]+\s*=>|(?:<.*>)?\((?:.*=>|\{?$))/,
  // A method, whose parameters may continue on the next lines.
  /^(?:(?:public|private|protected|static|override|async|get|set)\s+)+\*?\s*(#?[\w$]+)\s*[(<]/,
  /^\*?(?!(?:if|for|while|switch|catch|with|function|return|await)\b)(#?[\w$]+)\s*(?:<.*>)?\([^'"`]*\)\s*(?::.*)?\{$/,
];

export class SourceCode {
  private readonly root: string;
  private readonly files = new Map<string, readonly string[]>();
  private readonly lines = new Map<string, SourceLine | null>();

  constructor(root: string) {
    this.root = root;
  }

  /** Returns the source at a call site, or `null` if its file is missing, too large or minified. */
  at(place: string): SourceLine | null {
    if (!this.lines.has(place)) this.lines.set(place, this.read(place));
    return this.lines.get(place) ?? null;
  }

  private read(place: string): SourceLine | null {
    const { file, line } = splitPlace(place);
    const lines = this.linesOf(file);
    const text = lines[line - 1];
    if (text === undefined || text.length > LINE_LENGTH_MAX) return null;
    const { name, start, end } = enclosing(lines, line - 1);
    const from = Math.max(start, line - 1 - LINES_BEFORE);
    const shown = lines.slice(from, Math.min(end, line + LINES_AFTER));
    return {
      text: text.trim(),
      statement: lastStatement(withoutComments(lines.slice(start, line), file)),
      excerpt: shown.map((one, index) => [from + index + 1, one.slice(0, LINE_LENGTH_MAX)]),
      functionName: name,
      functionId: `${file}:${start}`,
      body: withoutComments(lines.slice(start, end), file),
      bodyLine: line - 1 - start,
    };
  }

  private linesOf(file: string): readonly string[] {
    const lines = this.files.get(file) ?? readLines(path.resolve(this.root, file));
    this.files.set(file, lines);
    return lines;
  }
}

function readLines(file: string): readonly string[] {
  try {
    const stats = fs.statSync(file);
    if (!stats.isFile() || stats.size > FILE_BYTES_MAX) return [];
    return fs
      .readFileSync(file, 'utf8')
      .replace(/^\ufeff/, '')
      .split(/\r\n|\r|\n/);
  } catch {
    return [];
  }
}

/** Returns the indentation of a line, or infinity if it has no code. */
function indentOf(line: string): number {
  return /^\s*(?:$|\/\/|\/\*|#\s)/.test(line) ? Number.POSITIVE_INFINITY : line.search(/\S/);
}

function isClosing(line: string): boolean {
  return /^\s*(?:[)\]}>]|\{\s*$)/.test(line);
}

function nameIn(line: string): string | undefined {
  const code = line.slice(0, LINE_LENGTH_MAX).trim();
  return HEADERS.map((header) => header.exec(code)?.[1]).find(Boolean);
}

/** Returns the name and the range of lines of the innermost named function around a line. */
function enclosing(lines: readonly string[], index: number) {
  let start = index;
  let name = nameIn(lines[index]!);
  for (let at = index - 1; at >= 0 && name === undefined; at--) {
    const line = lines[at]!;
    const limit = indentOf(lines[start]!) + (isClosing(lines[start]!) ? 1 : 0);
    // A line such as `) {` ends a header that starts further up, with the same indentation.
    if (indentOf(line) >= limit) continue;
    const header = isClosing(lines[start]!) ? `${line.trim()}${lines[start]!.trim()}` : line;
    start = at;
    name = nameIn(line) ?? nameIn(header.slice(0, LINE_LENGTH_MAX));
  }
  const indent = indentOf(lines[start]!);
  let end = index + 1;
  while (end < lines.length && indentOf(lines[end]!) > indent) end++;
  if (name === undefined && start === index) return { name: '', start: 0, end: lines.length };
  return { name: name ?? '', start, end: end + (isClosing(lines[end] ?? '') ? 1 : 0) };
}

function lastStatement(code: string): string {
  const lines = code.split('\n').map((line) => line.trim());
  const start = lines.findLastIndex(
    (line, at) => !/^[.)\]}]/.test(line) && !/(?:[(,[=]|=>|[(:] ?\{)$/.test(lines[at - 1] ?? ''),
  );
  return lines.slice(start).join(' ');
}

function withoutComments(lines: readonly string[], file: string): string {
  const comment = file.endsWith('.py') ? /(?:^|\s)#.*/ : /(?:^|\s)\/\/.*|^\s*(?:\/\*|\*[\s/]).*/;
  return lines.map((line) => line.slice(0, LINE_LENGTH_MAX).replace(comment, '')).join('\n');
}
