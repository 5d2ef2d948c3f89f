/**
 * Parses the parts that all PartiQL statements share: tokens, names, paths and values. Error
 * messages match DynamoDB's.
 *
 * A syntax error stops parsing immediately. Other errors are deferred until the end, because
 * DynamoDB reports them only if the syntax is valid.
 */
import { DynamoError, validationError } from '../errors.ts';
import type { Path } from '../expressions/paths.ts';
import { comparators, splitTokens, type Token, TokenReader } from '../expressions/token-reader.ts';
import { type AttributeValue, readAttributeValue } from '../values/attribute-value.ts';

export const arithmetic: readonly string[] = ['+', '-', '*', '/', '%', '||'];

/** A placeholder for an invalid value, whose error has been deferred. */
const NO_VALUE: AttributeValue = { NULL: true };

/**
 * The kinds of quoted tokens: `quoted` is a name in double quotes, and `text` is a string in single
 * quotes. A token's text excludes the quotes.
 */
export type Quoted = 'quoted' | 'text';

type Json = Readonly<Record<string, unknown>>;

export class StatementReader extends TokenReader<Quoted> {
  protected readonly tooDeep = 'Nesting Levels have exceeded supported limits';
  private readonly parameters: readonly AttributeValue[];
  private parameterCount = 0;
  private problem: string | null = null;

  /** @throws {DynamoError} ValidationException if the text contains an invalid token */
  constructor(text: string, parameters: readonly AttributeValue[]) {
    super(text, tokensOf(text));
    this.parameters = parameters;
    if (this.tokens.some(({ kind }) => kind === 'unknown')) throw this.malformed('');
  }

  /** Records a semantic error for {@link finish} to throw. Only the first one is kept. */
  deferError(problem: string | null): void {
    this.problem ??= problem;
  }

  deferErrorAt(token: Token<Quoted>, problem: string): void {
    this.deferError(`${problem} at ${this.describePosition(token)}`);
  }

  /**
   * Ends parsing.
   * @throws {DynamoError} ValidationException if text remains, or an error was deferred
   */
  finish(): void {
    this.takeSymbol(';');
    if (!this.isAtEnd) throw this.malformed('Unexpected token after expression');
    if (this.problem !== null) throw validationError(this.problem);
  }

  malformed(reason: string): DynamoError {
    return validationError(`Statement wasn't well formed, can't be processed: ${reason}`);
  }

  unexpected(): DynamoError {
    const { kind, text } = this.token;
    const word = kind === 'word' ? kindOfWord(text) : 'other';
    const isOperator = kind === 'symbol' && comparators.includes(text);
    if (isOperator || word === 'operator') return this.malformed('Unexpected operator');
    return this.malformed(word === 'keyword' ? 'Unexpected keyword' : 'Unexpected term');
  }

  /** Returns the error for a token that is not allowed in a path. */
  wrongComponent(token: Token<Quoted>): DynamoError {
    return validationError(`Unexpected path component at ${this.describePosition(token)}`);
  }

  /** Formats a token's position as `line:column:length`. */
  private describePosition({ start, end }: Token<Quoted>): string {
    const lines = this.text.slice(0, start).split('\n');
    return `${lines.length}:${lines.at(-1)!.length + 1}:${end - start}`;
  }

  take(): Token<Quoted> {
    const { token } = this;
    if (token.kind !== 'end') this.position++;
    return token;
  }

  /** @param name DynamoDB's name for the symbol in error messages. */
  expectSymbol(text: string, name: string): void {
    if (!this.takeSymbol(text)) throw this.malformed(`Expected ${name}`);
  }

  override afterOperator<T>(read: () => T): T {
    return super.afterOperator(() => {
      if (!this.isAtEnd) return read();
      throw this.malformed('Missing right-hand side expression of infix operator');
    });
  }

  /** Parses a comma-separated list, which may be empty, up to and including the closing symbol. */
  readList<T>(end: string, endName: string, readPart: () => T): T[] {
    const parts: T[] = [];
    if (this.takeSymbol(end)) return parts;
    this.nested(() => {
      do parts.push(readPart());
      while (this.takeSymbol(','));
    });
    this.expectSymbol(end, endName);
    return parts;
  }

  /** Consumes a quoted or unquoted name. Returns `null` if the next token is not a name. */
  takeName(): string | null {
    const { kind, text } = this.token;
    const isName = kind === 'quoted' || (kind === 'word' && kindOfWord(text) === 'name');
    if (!this.takeIf(isName)) return null;
    if (text === '') this.deferError('Path component cannot be an empty string');
    return text;
  }

  /** Parses a path such as `a.b[0]` or `a['b']`. Returns `null` if no path starts here. */
  takePath(): Path | null {
    const first = this.takeName();
    if (first === null) return null;
    const path: [string, ...(string | number)[]] = [first];
    for (;;) {
      if (this.takeSymbol('.')) {
        const name = this.takeName();
        if (name === null) throw this.malformed('Invalid path dot component');
        path.push(name);
      } else if (this.takeSymbol('[')) {
        const step = this.take();
        const isIndex = step.kind === 'number' && /^\d+$/.test(step.text);
        if (!isIndex && step.kind !== 'text') throw this.wrongComponent(step);
        path.push(isIndex ? Number(step.text) : step.text);
        this.expectSymbol(']', 'RIGHT_BRACKET');
      } else {
        return path;
      }
    }
  }

  /** Parses a required path, such as the target of a write. */
  readSimplePath(): Path {
    const path = this.takePath();
    if (path === null) throw this.malformed('Expected identifier for simple path');
    return path;
  }

  /** Parses a literal or a `?` parameter. Returns `null` if no value starts here. */
  takeValue(): AttributeValue | null {
    const json = this.takeJson();
    if (json === null) return null;
    try {
      return readAttributeValue(json);
    } catch (error) {
      if (!(error instanceof DynamoError)) throw error;
      this.deferError(error.message);
      return NO_VALUE;
    }
  }

  private readJson(): Json {
    const json = this.takeJson();
    if (json === null) throw this.unexpected();
    return json;
  }

  private takeJson(): Json | null {
    const { kind, text } = this.token;
    if (kind === 'text') return { S: this.take().text };
    if (kind === 'word') {
      if (this.takeKeyword('NULL')) return { NULL: true };
      if (this.takeKeyword('TRUE')) return { BOOL: true };
      return this.takeKeyword('FALSE') ? { BOOL: false } : null;
    }
    if (kind === 'number' || text === '+' || text === '-') return this.takeNumber();
    if (this.takeSymbol('?')) return this.takeParameter();
    if (this.takeSymbol('[')) {
      return { L: this.readList(']', 'RIGHT_BRACKET', () => this.readJson()) };
    }
    const start = this.token;
    if (this.takeSymbol('{')) return { M: this.readMembers(start) };
    return this.takeSymbol('<<') ? this.readBag() : null;
  }

  /** Parses a number with any number of leading signs. */
  private takeNumber(): Json | null {
    let count = 0;
    let isNegative = false;
    for (;;) {
      const { kind, text } = this.tokens[this.position + count]!;
      if (kind === 'number') break;
      if (kind !== 'symbol' || (text !== '+' && text !== '-')) return null;
      if (text === '-') isNegative = !isNegative;
      count++;
    }
    this.position += count;
    return { N: (isNegative ? '-' : '') + this.take().text };
  }

  private takeParameter(): Json {
    const value = this.parameters[this.parameterCount++];
    if (value === undefined) {
      this.deferError("Number of parameters in request and statement don't match.");
    }
    return value ?? NO_VALUE;
  }

  private readMembers(start: Token<Quoted>): Json {
    const members: Record<string, Json> = Object.create(null);
    this.readList('}', 'RIGHT_CURLY', () => {
      if (this.token.kind !== 'text') throw this.unexpected();
      const name = this.take().text;
      this.expectSymbol(':', 'COLON');
      const value = this.readJson();
      if (name in members) {
        this.deferErrorAt(start, `Duplicate keys in tuple. Key: ${name} under root`);
      }
      members[name] = value;
    });
    return members;
  }

  private readBag(): Json {
    const members = this.readList('>>', 'RIGHT_DOUBLE_ANGLE_BRACKET', () => this.readJson());
    const type = ['S', 'N'].find((name) => members.every((member) => name in member));
    if (members.length > 0 && type !== undefined) {
      return { [`${type}S`]: members.map((member) => member[type]) };
    }
    this.deferError(
      type === undefined
        ? 'Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags'
        : 'Empty bags are not supported',
    );
    return NO_VALUE;
  }
}

const words = `
ABSOLUTE ACTION ADD ALL ALLOCATE ALTER ANY ARE ASSERTION AUTHORIZATION AVG BAG BEGIN BIGINT BIT
BIT_LENGTH BLOB BOOL BOOLEAN CAN_CAST CAN_LOSSLESS_CAST CASCADE CASCADED CASE CAST CATALOG CHAR
CHARACTER CHARACTER_LENGTH CHAR_LENGTH CHECK CLOB CLOSE COALESCE COLLATE COLLATION COLUMN COMMIT
CONFLICT CONNECT CONNECTION CONSTRAINT CONSTRAINTS CONTINUE CONVERT CORRESPONDING COUNT CREATE CROSS
CURRENT CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP CURRENT_USER CURSOR DATE DATE_ADD DATE_DIFF
DEALLOCATE DEC DECIMAL DECLARE DEFAULT DEFERRABLE DEFERRED DELETE DESCRIBE DESCRIPTOR DIAGNOSTICS
DISCONNECT DISTINCT DO DOMAIN DOUBLE DROP ELSE END ESCAPE EXCEPTION EXEC EXECUTE EXISTS EXTERNAL
EXTRACT FETCH FLOAT FOREIGN FOUND FROM FULL GET GLOBAL GO GOTO GRANT GROUP HAVING IDENTITY IMMEDIATE
INDEX INDICATOR INITIALLY INNER INPUT INSENSITIVE INSERT INT INT2 INT4 INT8 INTEGER INTEGER2 INTEGER4
INTEGER8 INTERVAL INTO ISOLATION JOIN KEY LANGUAGE LEFT LET LEVEL LIMIT LIST LOCAL LOWER MATCH MAX
MIN MODIFIED MODULE NAMES NATIONAL NATURAL NCHAR NEW NEXT NO NOTHING NULLIF NUMERIC OCTET_LENGTH OF
OFFSET OLD ON ONLY OPEN OPTION ORDER OUTER OUTPUT OVERLAPS PAD PARTIAL PIVOT POSITION PRECISION
PREPARE PRESERVE PRIMARY PRIOR PRIVILEGES PROCEDURE PUBLIC READ REAL REFERENCES RELATIVE REMOVE
RESTRICT RETURNING REVOKE RIGHT ROLLBACK ROWS SCHEMA SCROLL SECTION SELECT SESSION SESSION_USER SET
SEXP SIZE SMALLINT SOME SPACE SQL SQLCODE SQLERROR SQLSTATE STRING STRUCT SUBSTRING SUM SYMBOL
SYSTEM_USER TABLE TEMPORARY THEN TIME TIMESTAMP TO TRANSACTION TRANSLATE TRANSLATION TRIM TUPLE UNIQUE
UNKNOWN UNPIVOT UPDATE UPPER USAGE USER USING VALUE VALUES VARCHAR VARYING VIEW WHEN WHENEVER WHERE
WITH WORK WRITE ZONE
`;

const setOf = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));
const keywords = setOf(words);
const operators = setOf('AND OR NOT IS IN LIKE BETWEEN UNION EXCEPT INTERSECT');
const others = setOf('AS AT BY ASC DESC FOR NULLS FIRST LAST TRUE FALSE NULL MISSING');

type WordKind = 'keyword' | 'operator' | 'other' | 'name';

/**
 * Classifies a word. A statement must double-quote a reserved word to use it as a name. PartiQL's
 * reserved words differ from those of expressions.
 */
function kindOfWord(word: string): WordKind {
  const upper = word.toUpperCase();
  if (keywords.has(upper)) return 'keyword';
  if (operators.has(upper)) return 'operator';
  return others.has(upper) ? 'other' : 'name';
}

const TOKEN =
  /--[^\n]*|\/\*.*?\*\/|([A-Za-z_$][A-Za-z0-9_$]*)|"((?:[^"]|"")*)"|'((?:[^']|'')*)'|((?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)|(<<|>>|<>|<=|>=|!=|\|\||\/(?!\*)|[=<>()[\]{}.,:;?*%+-])|(\S)/gs;

const kinds = ['word', 'quoted', 'text', 'number', 'symbol', 'unknown'] as const;

/** Tokenizes a statement, dropping comments and unescaping doubled quotes. */
function tokensOf(statement: string): readonly Token<Quoted>[] {
  return splitTokens<Quoted>(statement, TOKEN, kinds, '').map((token) => {
    if (token.kind === 'quoted') return { ...token, text: token.text.replaceAll('""', '"') };
    return token.kind === 'text' ? { ...token, text: token.text.replaceAll("''", "'") } : token;
  });
}
