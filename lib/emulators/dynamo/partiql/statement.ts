/**
 * Parses PartiQL statements into a syntax tree.
 *
 * ```
 * SELECT * | path, …  FROM table[.index]  [WHERE condition]  [ORDER BY path [ASC | DESC], …]
 * INSERT INTO table VALUE { 'name': value, … }
 * UPDATE table  SET path = value, … | REMOVE path  …  [WHERE condition]  [RETURNING returned]
 * DELETE FROM table  [WHERE condition]  [RETURNING returned]
 * EXISTS( SELECT … )
 *
 * returned = ALL | MODIFIED  OLD | NEW  *
 * ```
 */
import { validationError } from '../errors.ts';
import { ConditionGrammar } from '../expressions/condition-grammar.ts';
import type { Condition, Node, Operand } from '../expressions/condition-nodes.ts';
import { describePath, overlapOf, type Path } from '../expressions/paths.ts';
import type { Token } from '../expressions/token-reader.ts';
import {
  type Action,
  type NewValue,
  problemOfValue,
  valueOfFunction,
} from '../expressions/update.ts';
import {
  type AttributeValue,
  type Item,
  membersOf,
  type ValueType,
} from '../values/attribute-value.ts';
import { arithmetic, type Quoted, StatementReader } from './statement-reader.ts';

interface Target {
  readonly table: string;
  readonly index: string | null;
}

interface Filtered extends Target {
  readonly where: Condition | null;
}

export interface OrderTerm {
  readonly path: Path;
  readonly isDescending: boolean;
}

export interface Select extends Filtered {
  readonly kind: 'SELECT';
  /** The selected paths, or `null` for `SELECT *`. */
  readonly paths: readonly Path[] | null;
  readonly order: readonly OrderTerm[];
}

export interface Insert extends Target {
  readonly kind: 'INSERT';
  readonly item: Item;
}

type Returned = 'ALL_OLD' | 'ALL_NEW' | 'UPDATED_OLD' | 'UPDATED_NEW' | 'NONE';

export interface Update extends Filtered {
  readonly kind: 'UPDATE';
  readonly actions: readonly Action[];
  readonly returned: Returned;
}

export interface Delete extends Filtered {
  readonly kind: 'DELETE';
  readonly returned: 'ALL_OLD' | 'NONE';
}

/** An EXISTS statement, which is a condition check in a transaction. */
export interface Exists extends Filtered {
  readonly kind: 'EXISTS';
}

export type Statement = Select | Insert | Update | Delete | Exists;

const TABLE_NAME = /^[a-zA-Z0-9_.-]{3,255}$/;

/** @throws {DynamoError} ValidationException */
export function readStatement(text: string, parameters: readonly AttributeValue[]): Statement {
  const reader = new StatementReader(text, parameters);
  const statement = readAny(reader);
  reader.finish();
  for (const name of [statement.table, statement.index]) {
    if (name === null || TABLE_NAME.test(name)) continue;
    throw validationError(
      "Table name should be within the length [3, 255] and only contain 'a-z', 'A-Z', '0-9', '-', '_', '.'.",
    );
  }
  return statement;
}

function readAny(reader: StatementReader): Statement {
  if (reader.takeKeyword('SELECT')) return readSelect(reader);
  if (reader.takeKeyword('INSERT')) return readInsert(reader);
  if (reader.takeKeyword('UPDATE')) return readUpdate(reader);
  if (reader.takeKeyword('DELETE')) return readDelete(reader);
  if (reader.takeKeyword('EXISTS')) return readExists(reader);
  throw reader.token.kind === 'word'
    ? reader.malformed('Expected data manipulation')
    : reader.unexpected();
}

function readSelect(reader: StatementReader): Select {
  const paths = reader.takeSymbol('*') ? null : readColumns(reader);
  if (!reader.takeKeyword('FROM')) throw reader.malformed('Expected FROM after SELECT list');
  const path = reader.takePath();
  if (path === null) throw reader.unexpected();
  const target = toTarget(reader, path);
  rejectAlias(reader);
  const where = takeWhere(reader);
  return { kind: 'SELECT', ...target, paths, where, order: readOrder(reader) };
}

function readExists(reader: StatementReader): Exists {
  reader.expectSymbol('(', 'LEFT_PAREN');
  if (!reader.takeKeyword('SELECT')) throw reader.unexpected();
  const { table, index, where } = readSelect(reader);
  reader.expectSymbol(')', 'RIGHT_PAREN');
  return { kind: 'EXISTS', table, index, where };
}

function readColumns(reader: StatementReader): readonly Path[] {
  const paths: Path[] = [];
  do {
    if (reader.isAtFunction) throw reader.wrongComponent(reader.token);
    const path = reader.takePath();
    if (path === null) throw reader.unexpected();
    rejectAlias(reader);
    paths.push(path);
  } while (reader.takeSymbol(','));
  const names = paths.map(columnName);
  const repeated = names.filter((name, index) => names.indexOf(name) < index);
  if (repeated.length > 0) {
    reader.deferError(
      `Duplicate identifiers in select clause: ${[...new Set(repeated)].join(', ')}`,
    );
  }
  reader.deferError(overlapOf(paths));
  return paths;
}

/** Returns a path's column name in the response: its last name, followed by any list indexes. */
export function columnName(path: Path): string {
  const last = path.findLastIndex((step) => typeof step === 'string');
  return (
    path[last] +
    path
      .slice(last + 1)
      .map((index) => `[${index}]`)
      .join('')
  );
}

function readOrder(reader: StatementReader): readonly OrderTerm[] {
  if (!reader.takeKeyword('ORDER')) return [];
  if (!reader.takeKeyword('BY')) throw reader.malformed('Expected BY');
  const terms: OrderTerm[] = [];
  do {
    const path = reader.takePath();
    if (path === null) throw reader.unexpected();
    const isDescending = reader.takeKeyword('DESC');
    if (!isDescending) reader.takeKeyword('ASC');
    terms.push({ path, isDescending });
  } while (reader.takeSymbol(','));
  return terms;
}

function readInsert(reader: StatementReader): Insert {
  if (!reader.takeKeyword('INTO')) throw reader.malformed('Expected INTO after INSERT');
  const target = toTarget(reader, reader.readSimplePath());
  const isSingle = reader.takeKeyword('VALUE');
  const value = reader.takeValue();
  if (value === null) throw reader.unexpected();
  if (isSingle && 'M' in value) return { kind: 'INSERT', ...target, item: value.M };
  reader.deferError(
    'Unsupported operation: Inserting multiple items in a single statement is not supported, use "INSERT INTO tableName VALUE item" instead',
  );
  return { kind: 'INSERT', ...target, item: {} };
}

function readUpdate(reader: StatementReader): Update {
  const target = toTarget(reader, reader.readSimplePath());
  rejectAlias(reader);
  const actions: Action[] = [];
  for (;;) {
    if (reader.takeKeyword('SET')) {
      do {
        const path = reader.readSimplePath();
        reader.expectSymbol('=', 'EQ');
        actions.push(readSetValue(reader, path));
      } while (reader.takeSymbol(','));
    } else if (reader.takeKeyword('REMOVE')) {
      actions.push({ kind: 'REMOVE', path: reader.readSimplePath() });
    } else {
      break;
    }
  }
  if (actions.length === 0) throw reader.malformed('Expected data manipulation');
  reader.deferError(overlapOf(actions.map(({ path }) => path)));
  const where = takeWhere(reader);
  return { kind: 'UPDATE', ...target, actions, where, returned: readReturned(reader) };
}

function readDelete(reader: StatementReader): Delete {
  if (!reader.takeKeyword('FROM')) throw reader.malformed('Expected FROM after DELETE');
  const target = toTarget(reader, reader.readSimplePath());
  rejectAlias(reader);
  const where = takeWhere(reader);
  const returned = readReturned(reader);
  if (returned !== 'NONE' && returned !== 'ALL_OLD') {
    const clause = `RETURNING ${returned.replace('UPDATED', 'MODIFIED').replace('_', ' ')} *`;
    const rule = 'Only RETURNING ALL OLD * is allowed in DELETE statements.';
    reader.deferError(`Invalid returning clause: ${clause}. ${rule}`);
  }
  return { kind: 'DELETE', ...target, where, returned: returned === 'NONE' ? returned : 'ALL_OLD' };
}

function readReturned(reader: StatementReader): Returned {
  if (!reader.takeKeyword('RETURNING')) return 'NONE';
  const isWhole = reader.takeKeyword('ALL');
  if (!isWhole && !reader.takeKeyword('MODIFIED')) {
    throw reader.malformed('Expected ALL or MODIFIED in a returning element.');
  }
  const isOld = reader.takeKeyword('OLD');
  if (!isOld && !reader.takeKeyword('NEW')) {
    throw reader.malformed('Expected OLD or NEW in a returning element.');
  }
  reader.expectSymbol('*', 'STAR');
  return `${isWhole ? 'ALL' : 'UPDATED'}_${isOld ? 'OLD' : 'NEW'}`;
}

function takeWhere(reader: StatementReader): Condition | null {
  return reader.takeKeyword('WHERE') ? readWhere(reader) : null;
}

function toTarget(reader: StatementReader, path: Path): Target {
  const [table, index = null] = path;
  if (path.length > 2) {
    reader.deferError('A path may contain at most 2 components in the FROM clause');
  }
  return { table, index: index === null ? null : String(index) };
}

function rejectAlias(reader: StatementReader): void {
  const isNamed = reader.takeKeyword('AS');
  const alias = reader.takeName();
  if (alias !== null) reader.deferError('Aliasing is not supported');
  else if (isNamed) throw reader.malformed('Expected identifier for AS-alias');
}

/** The PartiQL functions that modify a set, and the update actions that they translate to. */
const setActions: Readonly<Record<string, 'ADD' | 'DELETE'>> = {
  SET_ADD: 'ADD',
  SET_DELETE: 'DELETE',
};

/**
 * Parses the right-hand side of a SET clause into an update action.
 *
 * ```
 * value   = operand { + | -  operand }
 * operand = literal | parameter | path | ( value ) | list_append( value, value )
 *         | if_not_exists( path, value ) | set_add( path, set ) | set_delete( path, set )
 * ```
 */
function readSetValue(reader: StatementReader, path: Path): Action {
  const name = reader.token.text.toUpperCase();
  const kind =
    reader.isAtFunction && Object.hasOwn(setActions, name) ? setActions[name] : undefined;
  if (kind === undefined) return { kind: 'SET', path, value: readSum(reader) };
  const token = reader.take();
  const operands = readOperands(reader);
  const [first, second] = operands;
  if (operands.length !== 2) {
    reader.deferErrorAt(token, `${name} must have exactly two arguments`);
  } else if (first!.kind !== 'path' || describePath(first!.path) !== describePath(path)) {
    reader.deferErrorAt(token, `The first argument to ${name} must equal the assignment value`);
  } else if (second!.kind === 'value' && membersOf(second!.value) !== undefined) {
    return { kind, path, value: second! };
  } else {
    reader.deferError('An operand in the update expression has an incorrect data type');
  }
  return { kind: 'REMOVE', path };
}

function readSum(reader: StatementReader): NewValue {
  let value = readOperand(reader);
  while (reader.token.kind === 'symbol' && arithmetic.includes(reader.token.text)) {
    const { text } = reader.take();
    if (text !== '+' && text !== '-') {
      throw validationError(`Unsupported operator in Update Expression. Operator: ${text}`);
    }
    const second = reader.afterOperator(() => readOperand(reader));
    value = { kind: text, operands: [value, second] };
    reader.deferError(problemOfValue(value));
  }
  return value;
}

function readOperand(reader: StatementReader): NewValue {
  const value = reader.takeValue();
  if (value !== null) return { kind: 'value', value };
  if (reader.takeSymbol('(')) {
    const enclosed = reader.nested(() => readSum(reader));
    reader.expectSymbol(')', 'RIGHT_PAREN');
    return enclosed;
  }
  if (reader.isAtFunction) return readFunction(reader, reader.take());
  const path = reader.takePath();
  if (path === null) throw reader.unexpected();
  return { kind: 'path', path };
}

function readOperands(reader: StatementReader): NewValue[] {
  reader.countOperator();
  reader.takeSymbol('(');
  return reader.readList(')', 'RIGHT_PAREN', () => readSum(reader));
}

function readFunction(reader: StatementReader, token: Token<Quoted>): NewValue {
  const name = token.text.toLowerCase();
  const operands = readOperands(reader);
  if (name === 'list_append' || name === 'if_not_exists') {
    const value = valueOfFunction(name, operands);
    if (typeof value !== 'string') return value;
    reader.deferError(value);
  } else reader.deferErrorAt(token, `Unrecognized function: ${token.text}`);
  return { kind: 'value', value: { NULL: true } };
}

/**
 * The type names that can follow `IS`, with their attribute types. `null` stands for a missing
 * attribute.
 */
const types: Readonly<Record<string, ValueType | null>> = {
  MISSING: null,
  NULL: 'NULL',
  BOOL: 'BOOL',
  BOOLEAN: 'BOOL',
  STRING: 'S',
  NUMERIC: 'N',
  BLOB: 'B',
  STRUCT: 'M',
  TUPLE: 'M',
  LIST: 'L',
};

/**
 * Parses a WHERE clause into a condition. PartiQL adds these rules to the grammar of conditions:
 *
 * ```
 * test = term [ [NOT] BETWEEN … | [NOT] IN list | IS [NOT] type ]
 * term = value | function | path | ( or )
 * list = ( term, … ) | [ term, … ]
 * ```
 */
function readWhere(reader: StatementReader): Condition {
  return new WhereConditions(reader).readCondition();
}

class WhereConditions extends ConditionGrammar<StatementReader> {
  protected override readTest(first: Node): Node {
    const { reader } = this;
    if (reader.takeKeyword('IS')) return this.readTypeTest(this.asOperand(first));
    if (reader.token.kind === 'symbol' && arithmetic.includes(reader.token.text)) {
      throw unsupportedOperator(reader.token.text);
    }
    if (!reader.takeKeyword('NOT')) return super.readTest(first);
    const isKnown = ['BETWEEN', 'IN'].includes(reader.token.text.toUpperCase());
    if (!isKnown || reader.token.kind !== 'word') throw reader.unexpected();
    return { kind: 'not', condition: this.asCondition(super.readTest(first)) };
  }

  protected override expectAnd(): void {
    const { reader } = this;
    if (!reader.takeKeyword('AND')) throw reader.malformed('Expected AND keyword');
    if (reader.isAtEnd) throw reader.malformed('Expected expression after AND');
  }

  protected readOptions(): readonly Operand[] {
    const { reader } = this;
    if (reader.takeSymbol('(')) return reader.readList(')', 'RIGHT_PAREN', this.readOperand);
    if (reader.takeSymbol('[')) return reader.readList(']', 'RIGHT_BRACKET', this.readOperand);
    throw reader.unexpected();
  }

  private readTypeTest(operand: Operand): Condition {
    const { reader } = this;
    reader.countOperator();
    const isNegated = reader.takeKeyword('NOT');
    const { kind, text } = reader.take();
    const type = kind === 'word' ? types[text.toUpperCase()] : undefined;
    if (type === undefined) throw reader.malformed('Expected type name');
    const condition: Condition = this.checked(
      type === null
        ? { kind: 'predicate', name: 'attribute_not_exists', operands: [operand] }
        : {
            kind: 'predicate',
            name: 'attribute_type',
            operands: [operand, { kind: 'value', value: { S: type } }],
          },
    );
    return isNegated ? { kind: 'not', condition } : condition;
  }

  protected readTerm(): Node {
    const { reader } = this;
    const { token } = reader;
    const value = reader.takeValue();
    if (value !== null) return { kind: 'value', value };
    if (reader.takeSymbol('(')) {
      const node = reader.nested(() => this.readOr());
      reader.expectSymbol(')', 'RIGHT_PAREN');
      return node;
    }
    if (reader.isAtFunction) return this.readFunction();
    const path = reader.takePath();
    if (path !== null) return { kind: 'path', path };
    if (token.text !== '+' && token.text !== '-') throw reader.unexpected();
    throw unsupportedOperator(reader.take().text);
  }

  private readFunction(): Node {
    const { reader } = this;
    reader.countOperator();
    const token = reader.take();
    reader.takeSymbol('(');
    const operands = reader.readList(')', 'RIGHT_PAREN', this.readOperand);
    return this.functionOf(token.text.toLowerCase(), operands, () =>
      reader.deferErrorAt(token, `Unrecognized function: ${token.text}`),
    );
  }

  protected deferError(problem: string): void {
    this.reader.deferError(problem);
  }
}

function unsupportedOperator(text: string): Error {
  return validationError(`Unsupported operator in Condition Expression. Operator: ${text}`);
}
