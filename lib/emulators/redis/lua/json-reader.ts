/** The JSON parser behind `cjson.decode`. */
import { fitsInHeap } from '../../../core/base/json-limits.ts';
import { LuaError, NULL, Table, toNumber, type Value } from './values.ts';

export const DEPTH_MAX = 1000;

/** Estimates of the heap that a Lua table and any other value take. */
const TABLE_BYTES = 384;
const VALUE_BYTES = 64;

/** The heap limit is checked each time that the estimate has grown by this much. */
const CHECK_BYTES = 2 ** 20;

/**
 * A JSON parser that is as lenient as `cjson`: strings may contain control characters, and numbers
 * may use any C syntax.
 */
export class JsonReader {
  private readonly text: string;
  private at = 0;
  private heapBytes = 0;
  private checkedBytes = 0;

  constructor(text: string) {
    this.text = text;
  }

  /** @throws {LuaError} */
  read(): Value {
    const value = this.value(0);
    return this.next === '' ? value : this.fail('the end');
  }

  private fail(expected: string): never {
    throw new LuaError(`Expected ${expected} but found invalid token at character ${this.at + 1}`);
  }

  private match(pattern: RegExp): string {
    pattern.lastIndex = this.at;
    const [found] = pattern.exec(this.text) ?? [''];
    this.at += found.length;
    return found;
  }

  /** Skips whitespace and returns the next character, or '' at the end. */
  private get next(): string {
    this.match(/[ \t\r\n]*/y);
    return this.text[this.at] ?? '';
  }

  private accept(sign: string): boolean {
    const isThere = this.next === sign;
    if (isThere) this.at++;
    return isThere;
  }

  private allocate(bytes: number): void {
    this.heapBytes += bytes;
    if (this.heapBytes < this.checkedBytes + CHECK_BYTES) return;
    this.checkedBytes = this.heapBytes;
    if (!fitsInHeap(this.heapBytes))
      throw new LuaError("The JSON is too large to decode within the server's heap limit");
  }

  private value(depth: number): Value {
    if (depth > DEPTH_MAX) throw new LuaError('Found too many nested data structures');
    const { next } = this;
    this.allocate(next === '[' || next === '{' ? TABLE_BYTES : VALUE_BYTES);
    if (this.accept('"')) return this.quoted();
    if (this.accept('[')) {
      const list: Value[] = [];
      this.members(']', () => list.push(this.value(depth + 1)));
      return Table.of({}, list);
    }
    if (this.accept('{')) {
      const table = new Table();
      this.members('}', () => {
        const name = this.accept('"') ? this.quoted() : this.fail('object key string');
        if (!this.accept(':')) this.fail('colon');
        table.set(name, this.value(depth + 1));
      });
      return table;
    }
    const start = this.at;
    const word = this.match(/[-+]?\w[\w.+-]*/y);
    if (word === 'null') return NULL;
    if (word === 'true' || word === 'false') return word === 'true';
    const number = toNumber(word);
    if (number !== undefined) return number;
    this.at = start;
    return this.fail('value');
  }

  private members(end: string, read: () => void): void {
    if (this.accept(end)) return;
    do read();
    while (this.accept(','));
    if (!this.accept(end)) this.fail(`comma or ${end}`);
  }

  /** Parses a string after its opening quote. Escapes such as `\\u00e9` are converted to UTF-8. */
  private quoted(): string {
    let text = '';
    for (;;) {
      text += this.match(/[^"\\\0]*/y);
      if (this.text[this.at] === '"') {
        this.at++;
        return text;
      }
      const escaped = this.match(/(?:\\u[\da-f]{4})+|\\["\\/bfnrt]/iy);
      if (escaped === '') this.fail('value');
      text += Buffer.from(JSON.parse(`"${escaped}"`) as string).toString('latin1');
    }
  }
}
