/**
 * The tokenizer and base class for the parsers of expressions and PartiQL statements. It consumes
 * tokens, and enforces the limits on operator count and nesting depth. Each language defines its
 * own tokens and error messages.
 */
import { type DynamoError, validationError } from '../errors.ts';

export type Comparator = '=' | '<>' | '<' | '<=' | '>' | '>=';

export const comparators: readonly string[] = ['=', '<>', '!=', '<', '<=', '>', '>='];

const OPERATOR_COUNT_MAX = 300;
/**
 * The maximum nesting depth of values, parentheses and functions, which prevents a stack overflow.
 */
const DEPTH_MAX = 300;

/**
 * The token kinds that both languages share. A `word` is a name, function or keyword, and `end`
 * marks the end of the input.
 */
type CommonKind = 'word' | 'symbol' | 'number' | 'unknown' | 'end';

export interface Token<Kind extends string> {
  readonly kind: Kind | CommonKind;
  readonly text: string;
  /** The token's offset in the source text. */
  readonly start: number;
  readonly end: number;
}

/**
 * Splits a text into tokens.
 * @param pattern Has one capture group for each of `kinds`. A match without a group, such as a
 * comment, is skipped.
 * @param endText The text of the `end` token in error messages.
 */
export function splitTokens<Kind extends string>(
  text: string,
  pattern: RegExp,
  kinds: readonly (Kind | CommonKind)[],
  endText: string,
): Token<Kind>[] {
  const tokens: Token<Kind>[] = [];
  for (const match of text.matchAll(pattern)) {
    const group = match.findIndex((part, index) => index > 0 && part !== undefined);
    if (group < 0) continue;
    const start = match.index;
    const end = start + match[0].length;
    tokens.push({ kind: kinds[group - 1]!, text: match[group]!, start, end });
  }
  tokens.push({ kind: 'end', text: endText, start: text.length, end: text.length });
  return tokens;
}

export abstract class TokenReader<Kind extends string> {
  protected readonly text: string;
  protected readonly tokens: readonly Token<Kind>[];
  protected position = 0;
  /** The error message for input that is nested too deeply. */
  protected abstract readonly tooDeep: string;
  private operatorCount = 0;
  private depth = 0;

  constructor(text: string, tokens: readonly Token<Kind>[]) {
    this.text = text;
    this.tokens = tokens;
  }

  get token(): Token<Kind> {
    return this.tokens[this.position]!;
  }

  get isAtEnd(): boolean {
    return this.token.kind === 'end';
  }

  /** True if the next tokens are a word and `(`. */
  get isAtFunction(): boolean {
    return this.token.kind === 'word' && this.tokens[this.position + 1]?.text === '(';
  }

  /** Consumes the next token and returns true if it is this symbol. */
  takeSymbol(text: string): boolean {
    return this.takeIf(this.token.kind === 'symbol' && this.token.text === text);
  }

  /** Consumes the next token and returns true if it is this keyword, ignoring case. */
  takeKeyword(word: string): boolean {
    return this.takeIf(this.token.kind === 'word' && this.token.text.toUpperCase() === word);
  }

  takeComparator(): Comparator | null {
    const { kind, text } = this.token;
    if (!this.takeIf(kind === 'symbol' && comparators.includes(text))) return null;
    return text === '!=' ? '<>' : (text as Comparator);
  }

  protected takeIf(isIt: boolean): boolean {
    if (isIt) this.position++;
    return isIt;
  }

  /**
   * Counts an operator or function toward the limit.
   * @throws {DynamoError} ValidationException
   */
  countOperator(): void {
    if (++this.operatorCount <= OPERATOR_COUNT_MAX) return;
    throw this.error(
      `The expression contains too many operators; operator count: ${this.operatorCount}`,
    );
  }

  /** Counts an operator and parses its right-hand side. */
  afterOperator<T>(read: () => T): T {
    this.countOperator();
    return read();
  }

  /** Returns the syntax error for an unexpected next token. */
  abstract unexpected(): DynamoError;

  /**
   * Parses one nesting level deeper.
   * @throws {DynamoError} ValidationException
   */
  nested<T>(read: () => T): T {
    if (++this.depth > DEPTH_MAX) throw this.error(this.tooDeep);
    const content = read();
    this.depth--;
    return content;
  }

  error(message: string): DynamoError {
    return validationError(message);
  }
}
