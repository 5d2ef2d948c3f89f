/**
 * Parses the parts that all DynamoDB expressions share: document paths, values and projections.
 * Conditions and updates have their own recursive descent parsers on top of this reader.
 *
 * A syntax error stops parsing immediately. Other errors are deferred until the end, because
 * DynamoDB reports the one with the lowest {@link ErrorRank}, wherever it is in the text.
 */
import { type DynamoError, validationError } from '../errors.ts';
import type { AttributeValue, Item } from '../values/attribute-value.ts';
import { overlapOf, type Path, project } from './paths.ts';
import { type PlaceholderParameters, Placeholders } from './placeholders.ts';
import { isReservedWord } from './reserved-words.ts';
import { splitTokens, type Token, TokenReader } from './token-reader.ts';

const EXPRESSION_BYTES_MAX = 4096;
/** The maximum number of names and list indexes in a document path. */
const PATH_LENGTH_MAX = 32;

/** The precedence of deferred errors. The error with the lowest rank is reported. */
export const ErrorRank = {
  parentheses: 0,
  functionName: 1,
  misusedFunction: 2,
  reserved: 3,
  section: 4,
  placeholder: 5,
  overlap: 6,
  operand: 7,
} as const;
export type ErrorRank = (typeof ErrorRank)[keyof typeof ErrorRank];

export interface PathOperand {
  readonly kind: 'path';
  readonly path: Path;
}

export interface ValueOperand {
  readonly kind: 'value';
  readonly value: AttributeValue;
}

/** A placeholder for an undefined value, whose error has been deferred. */
const NO_VALUE: AttributeValue = { NULL: true };

export class ExpressionReader extends TokenReader<Placeholder> {
  /** The name of the request parameter, for error messages. */
  private readonly parameter: string;
  private readonly placeholders: Placeholders;
  /**
   * The error message for an expression that is nested too deeply. The number of operators is
   * limited too, so only redundant parentheses can reach the depth limit.
   */
  protected readonly tooDeep = 'The expression has redundant parentheses;';
  private problem: { readonly rank: ErrorRank; readonly message: string } | null = null;

  /** @throws {DynamoError} ValidationException */
  constructor(parameter: string, text: string, placeholders: Placeholders) {
    super(text, checkedTokens(parameter, text));
    this.parameter = parameter;
    this.placeholders = placeholders;
  }

  /** Records a semantic error, which {@link finish} throws unless another error outranks it. */
  deferError(rank: ErrorRank, message: string): void {
    if (this.problem === null || rank < this.problem.rank) this.problem = { rank, message };
  }

  /**
   * Ends parsing.
   * @throws {DynamoError} a syntax error if text remains, or else the deferred error with the
   * lowest rank
   */
  finish(): void {
    if (!this.isAtEnd) throw this.unexpected();
    if (this.problem !== null) throw this.error(this.problem.message);
  }

  override error(message: string): DynamoError {
    return invalid(this.parameter, message);
  }

  unexpected(): DynamoError {
    const { token } = this;
    const before = this.tokens[this.position - 1] ?? token;
    const after = this.tokens[this.position + 1] ?? token;
    const near = this.text.slice(before.start, after.end);
    return this.error(`Syntax error; token: "${token.text}", near: "${near}"`);
  }

  /** @throws {DynamoError} */
  expectSymbol(text: string): void {
    if (!this.takeSymbol(text)) throw this.unexpected();
  }

  /** @throws {DynamoError} */
  take(kind: Token<Placeholder>['kind']): string {
    const { token } = this;
    if (token.kind !== kind) throw this.unexpected();
    this.position++;
    return token.text;
  }

  /** Parses a parenthesized part. Returns `undefined` if the next token is not `(`. */
  readEnclosed<T>(readContent: () => T): T | undefined {
    if (!this.takeSymbol('(')) return undefined;
    const content = this.nested(readContent);
    this.expectSymbol(')');
    return content;
  }

  /** Parses the parenthesized arguments of a function. */
  readArguments<T>(readOperand: () => T): T[] {
    const operands = this.readEnclosed(() => this.readList(readOperand));
    if (operands === undefined) throw this.unexpected();
    return operands;
  }

  /** Parses a comma-separated list of one or more parts. */
  readList<T>(readPart: () => T): T[] {
    const parts = [readPart()];
    while (this.takeSymbol(',')) parts.push(readPart());
    return parts;
  }

  readValue(): ValueOperand {
    const placeholder = this.take(':');
    const value = this.placeholders.valueOf(placeholder);
    if (value === undefined) {
      const problem = 'An expression attribute value used in expression is not defined';
      this.deferError(ErrorRank.placeholder, `${problem}; attribute value: ${placeholder}`);
    }
    return { kind: 'value', value: value ?? NO_VALUE };
  }

  readPath(): PathOperand {
    const path: [string, ...(string | number)[]] = [this.readName()];
    for (;;) {
      if (this.takeSymbol('.')) {
        path.push(this.readName());
      } else if (this.takeSymbol('[')) {
        path.push(Number(this.take('number')));
        this.expectSymbol(']');
      } else {
        if (path.length > PATH_LENGTH_MAX) {
          const problem = 'The document path has too many nesting levels; nesting levels';
          this.deferError(ErrorRank.placeholder, `${problem}: ${path.length}`);
        }
        return { kind: 'path', path };
      }
    }
  }

  private readName(): string {
    if (this.token.kind !== '#') {
      const name = this.take('word');
      if (isReservedWord(name)) {
        const problem = 'Attribute name is a reserved keyword; reserved keyword';
        this.deferError(ErrorRank.reserved, `${problem}: ${name}`);
      }
      return name;
    }
    const placeholder = this.take('#');
    const name = this.placeholders.nameOf(placeholder);
    if (name === undefined) {
      const problem = 'An expression attribute name used in the document path is not defined';
      this.deferError(ErrorRank.placeholder, `${problem}; attribute name: ${placeholder}`);
    }
    return name ?? placeholder;
  }

  /** Defers an error if two of the paths overlap. */
  checkPaths(paths: readonly Path[]): void {
    const problem = overlapOf(paths);
    if (problem !== null) this.deferError(ErrorRank.overlap, problem);
  }
}

/**
 * Tokenizes an expression.
 * @throws {DynamoError} ValidationException if the text is empty or too long
 */
function checkedTokens(parameter: string, text: string): readonly Token<Placeholder>[] {
  if (text.trim() === '') throw invalid(parameter, 'The expression can not be empty;');
  const size = Buffer.byteLength(text);
  if (size <= EXPRESSION_BYTES_MAX) return tokensOf(text);
  const problem = 'Expression size has exceeded the maximum allowed size; expression size';
  throw invalid(parameter, `${problem}: ${size}`);
}

function invalid(parameter: string, message: string): DynamoError {
  return validationError(`Invalid ${parameter}: ${message}`);
}

/**
 * Parses a `ProjectionExpression`, which is a comma-separated list of paths.
 * @param text The expression, or already parsed paths, which are returned unchanged.
 */
export function readProjection(
  text: string | readonly Path[],
  placeholders: Placeholders,
): readonly Path[] {
  if (typeof text !== 'string') return text;
  const reader = new ExpressionReader('ProjectionExpression', text, placeholders);
  const paths = reader.readList(() => reader.readPath().path);
  reader.checkPaths(paths);
  reader.finish();
  return paths;
}

interface Projecting extends PlaceholderParameters {
  readonly ProjectionExpression?: string | readonly Path[];
}

/**
 * Parses the `ProjectionExpression` of a request that has no other expressions.
 * @returns a function that projects an item, or {@link wholeItem} if the request has no projection
 * @throws {DynamoError} ValidationException
 */
export function readOwnProjection(request: Projecting): (item: Item) => Item {
  const { ProjectionExpression: text, ExpressionAttributeNames: names } = request;
  if (text === undefined && names === undefined) return wholeItem;
  const placeholders = new Placeholders(request, { ProjectionExpression: text });
  const paths = text === undefined ? null : readProjection(text, placeholders);
  placeholders.checkUnused();
  return paths === null ? wholeItem : (item) => project(item, paths);
}

/**
 * The identity projection, which {@link readOwnProjection} returns for a request without a
 * projection.
 */
export function wholeItem(item: Item): Item {
  return item;
}

/** The token kinds of placeholders: `#` for an attribute name, and `:` for a value. */
type Placeholder = '#' | ':';

const TOKEN =
  /([A-Za-z][A-Za-z0-9_]*)|(#[A-Za-z0-9_]+)|(:[A-Za-z0-9_]+)|([0-9]+)|(<>|<=|>=|[=<>()[\],.+-])|(\S)/g;
const kinds = ['word', '#', ':', 'number', 'symbol', 'unknown'] as const;

const CACHED_COUNT_MAX = 250;
/** Longer expressions are not cached, because they are rare and their tokens take much memory. */
const CACHED_LENGTH_MAX = 1000;
const tokenCache = new Map<string, readonly Token<Placeholder>[]>();

/**
 * Tokenizes an expression. The result is cached, because applications use few distinct expressions.
 */
function tokensOf(text: string): readonly Token<Placeholder>[] {
  const known = tokenCache.get(text);
  if (known !== undefined) return known;
  const tokens = splitTokens<Placeholder>(text, TOKEN, kinds, '<EOF>');
  // The cache is bounded, because some applications generate a different expression for each
  // request.
  if (tokenCache.size >= CACHED_COUNT_MAX) tokenCache.clear();
  if (text.length <= CACHED_LENGTH_MAX) tokenCache.set(text, tokens);
  return tokens;
}
