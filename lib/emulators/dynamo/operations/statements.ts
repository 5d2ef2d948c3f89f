/**
 * The PartiQL operations ExecuteStatement, BatchExecuteStatement and ExecuteTransaction. Each
 * statement is translated into the equivalent item request. The statements of a batch or
 * transaction must be all reads or all writes.
 */
import { codeOf, DynamoError, toDynamoError, validationError } from '../errors.ts';
import { findItem } from '../partiql/find-keys.ts';
import { readStatement, type Select, type Statement } from '../partiql/statement.ts';
import { toWrite, type Write } from '../partiql/to-write.ts';
import {
  type PreparedRequest,
  type RequestContext,
  type RequestTarget,
  withFaults,
} from '../request-faults.ts';
import type { NamedRequest } from '../request-names.ts';
import type {
  BatchExecuteStatement,
  ExecuteStatement,
  ExecuteTransaction,
} from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { Table } from '../tables/table.ts';
import { type Item, readAttributeValue } from '../values/attribute-value.ts';
import { addCapacities, returnsCapacity } from './capacity.ts';
import { prepareDelete, preparePut, prepareUpdate } from './items.ts';
import { type PlannedWrite, planCheck, planDelete, planPut, planUpdate } from './planned-writes.ts';
import { prepareSelect } from './select.ts';
import { checkAll, prepareTransactGet, prepareTransaction } from './transactions.ts';

/** The item operation that a statement translates to. */
interface Plan {
  readonly kind: 'Read' | 'Write';
  readonly table: string;
  /** The name of the index that the statement reads, or `null` for the table. */
  readonly index: string | null;
  /**
   * The key of the statement's item, or `null` if the statement does not specify a complete key.
   */
  readonly key: Item | null;
  /**
   * Validates and prepares the equivalent request.
   * @throws {DynamoError} the validation errors of that request
   */
  check(): Promise<PreparedRequest>;
}

interface StatementResponse {
  readonly Items: readonly Item[];
  readonly ConsumedCapacity?: object;
}

export async function executeStatement(
  catalog: Catalog,
  request: ExecuteStatement,
  context: RequestContext,
): Promise<object> {
  const found = await plan(catalog, request);
  return withFaults(catalog, await found.check(), targetOf(found, request), context);
}

function targetOf({ kind, table, index }: Plan, request: NamedRequest): RequestTarget {
  return { kind, tables: [table], index, request };
}

/** @throws {DynamoError} ValidationException */
function readOwnStatement({
  Statement: text,
  Parameters: parameters = [],
}: Pick<ExecuteStatement, 'Statement' | 'Parameters'>): Statement {
  return readStatement(
    text,
    parameters.map((value) => readAttributeValue(value)),
  );
}

/** @throws {DynamoError} ValidationException, ResourceNotFoundException */
async function plan(catalog: Catalog, request: ExecuteStatement): Promise<Plan> {
  const statement = readOwnStatement(request);
  if (statement.kind === 'EXISTS') {
    throw validationError('EXISTS can only be used in ExecuteTransaction write requests.');
  }
  if (statement.index !== null && statement.kind !== 'SELECT') {
    throw validationError('This operation is not supported on an index');
  }
  const { record } = await catalog.table(statement.table);
  if (statement.kind === 'SELECT') {
    // Index keys are not unique, so a SELECT on an index never identifies a single item.
    const found = statement.index === null ? findItem(statement.where, record.keys) : null;
    const key = found?.key ?? null;
    const check = () => prepareSelect(catalog, record, statement, request);
    return { kind: 'Read', table: record.name, index: statement.index, key, check };
  }
  const write = toWrite(statement, record);
  const returned = 'returned' in statement ? statement.returned : 'NONE';
  const check = async (): Promise<PreparedRequest> => {
    const perform = await checkWrite(catalog, write, returned, request);
    return async (faults) => {
      const { Attributes: item, ...rest } = (await perform(faults)) as {
        readonly Attributes?: Item;
      };
      return { Items: item === undefined ? [] : [item], ...rest };
    };
  };
  return { kind: 'Write', table: record.name, index: null, key: write.key, check };
}

async function checkWrite(
  catalog: Catalog,
  { request: write }: Write,
  ReturnValues: 'NONE' | 'ALL_OLD' | 'ALL_NEW' | 'UPDATED_OLD' | 'UPDATED_NEW',
  request: ExecuteStatement,
): Promise<PreparedRequest> {
  const { ReturnConsumedCapacity = 'NONE', ReturnValuesOnConditionCheckFailure = 'NONE' } = request;
  const wanted = { ReturnValues, ReturnConsumedCapacity, ReturnValuesOnConditionCheckFailure };
  if ('Update' in write) return prepareUpdate(catalog, { ...write.Update, ...wanted });
  if ('Delete' in write) return prepareDelete(catalog, { ...write.Delete, ...wanted });
  const perform = await preparePut(catalog, { ...write.Put, ReturnConsumedCapacity });
  return async (faults) => {
    try {
      return await perform(faults);
    } catch (error) {
      const { type } = toDynamoError(error);
      if (type !== 'ConditionalCheckFailedException') throw error;
      throw duplicateItem();
    }
  };
}

function duplicateItem(): DynamoError {
  return new DynamoError('DuplicateItemException', 'Duplicate primary key exists in table');
}

/** One statement of a batch, which is either prepared or has failed validation. */
interface Member {
  readonly plan?: Plan;
  readonly perform?: PreparedRequest;
  readonly error?: DynamoError;
}

/** Executes a batch, in which each statement succeeds or fails independently. */
export async function batchExecuteStatement(
  catalog: Catalog,
  { Statements: statements, ReturnConsumedCapacity: mode = 'NONE' }: BatchExecuteStatement,
  context: RequestContext,
): Promise<object> {
  const members = await Promise.all(
    statements.map((one) => checkMember(catalog, { ...one, ReturnConsumedCapacity: mode })),
  );
  if (new Set(members.flatMap(({ plan }) => plan?.kind ?? [])).size > 1) {
    throw validationError('Read and write requests together in the same batch is not supported.');
  }
  const keys = members.flatMap(({ plan, perform }) =>
    perform === undefined ? [] : JSON.stringify([plan!.table, plan!.key]),
  );
  if (new Set(keys).size < keys.length) {
    throw validationError('Provided list of item keys contains duplicates');
  }
  const responsesByTable = new Map<string, StatementResponse[]>();
  const responses = await Promise.all(
    members.map(async ({ plan, perform, error }, index) => {
      if (perform === undefined) return describeError(error!, plan);
      const { table } = plan!;
      try {
        const response = (await withFaults(
          catalog,
          perform,
          targetOf(plan!, statements[index]!),
          context,
        )) as StatementResponse;
        responsesByTable.set(table, [...(responsesByTable.get(table) ?? []), response]);
        const [item] = response.Items;
        return { TableName: table, ...(item && { Item: item }) };
      } catch (error) {
        return describeError(toDynamoError(error), plan);
      }
    }),
  );
  const capacities = [...responsesByTable.values()].map(addCapacities);
  return { Responses: responses, ...(returnsCapacity(mode) && { ConsumedCapacity: capacities }) };
}

async function checkMember(catalog: Catalog, request: ExecuteStatement): Promise<Member> {
  let found: Plan | undefined;
  try {
    found = await plan(catalog, request);
    if (found.key !== null) return { plan: found, perform: await found.check() };
    throw validationError(
      'Select statements within BatchExecuteStatement must specify the primary key in the where clause.',
    );
  } catch (error) {
    return { ...(found && { plan: found }), error: toDynamoError(error) };
  }
}

function describeError(error: DynamoError, plan: Plan | undefined): object {
  const { Item: item } = error.members;
  const described = { Code: codeOf(error), Message: error.message };
  // The error includes the table name only if the statement's key could be determined.
  const table = plan === undefined || plan.key === null ? {} : { TableName: plan.table };
  return { Error: { ...described, ...(item ? { Item: item } : {}) }, ...table };
}

type Changing = Exclude<Statement, Select>;

export async function executeTransaction(
  catalog: Catalog,
  request: ExecuteTransaction,
  context: RequestContext,
): Promise<object> {
  const statements = request.TransactStatements.map((given, index) =>
    inStatement(index, () => {
      const statement = readOwnStatement(given);
      checkForm(statement);
      return statement;
    }),
  );
  const reads = statements.filter((statement) => statement.kind === 'SELECT');
  if (reads.length > 0 && reads.length < statements.length) {
    throw validationError(
      'ExecuteTransaction API does not support both read and write operations in the same request.',
    );
  }
  const tables = await forEach(statements, async ({ table }) => catalog.table(table));
  const perform =
    reads.length > 0
      ? await checkReads(catalog, reads, tables, request)
      : await checkWrites(catalog, statements as readonly Changing[], tables, request);
  const target = {
    kind: reads.length > 0 ? 'Read' : 'Write',
    tables: [...new Set(statements.map(({ table }) => table))],
    request,
  } as const;
  return withFaults(catalog, perform, target, context);
}

/** Runs a validation step, and prefixes its error with the statement's index in the transaction. */
function inStatement<T>(index: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DynamoError)) throw error;
    throw invalidStatement(index, error.message);
  }
}

function invalidStatement(index: number, problem: string): DynamoError {
  return validationError(`Validation failed in TransactStatements[${index}]: ${problem}`);
}

function checkForm(statement: Statement): void {
  if ('returned' in statement && statement.returned !== 'NONE') {
    throw validationError('RETURNING clause is not supported in ExecuteTransaction.');
  }
  if (statement.index === null) return;
  throw validationError(
    statement.kind === 'SELECT'
      ? 'Reads on indices are not supported within transactions.'
      : 'This operation is not supported on an index',
  );
}

/**
 * Runs a function for each statement concurrently.
 * @throws {DynamoError} TransactionCanceledException with the errors of all statements
 */
async function forEach<T, R>(
  parts: readonly T[],
  run: (part: T, index: number) => Promise<R>,
): Promise<readonly R[]> {
  const results = await Promise.allSettled(parts.map(run));
  checkAll(results.map((one) => (one.status === 'rejected' ? toDynamoError(one.reason) : null)));
  return results.map((one) => (one as PromiseFulfilledResult<R>).value);
}

function checkReads(
  catalog: Catalog,
  reads: readonly Select[],
  tables: readonly Table[],
  { ReturnConsumedCapacity = 'NONE' }: ExecuteTransaction,
): Promise<PreparedRequest> {
  const TransactItems = reads.map(({ table: TableName, where, paths }, index) => {
    const found = inStatement(index, () => findItem(where, tables[index]!.record.keys));
    if (found === null || found.rest !== null) {
      throw invalidStatement(
        index,
        'Select statements within ExecuteTransaction must specify the primary key in the where clause.',
      );
    }
    const projection = paths === null ? {} : { ProjectionExpression: paths };
    return { Get: { TableName, Key: found.key, ...projection } };
  });
  return prepareTransactGet(catalog, { TransactItems, ReturnConsumedCapacity });
}

async function checkWrites(
  catalog: Catalog,
  statements: readonly Changing[],
  tables: readonly Table[],
  request: ExecuteTransaction,
): Promise<PreparedRequest> {
  const checks = statements.map((statement, index) => {
    if (statement.kind !== 'EXISTS') return null;
    const found = findItem(statement.where, tables[index]!.record.keys);
    if (found?.rest) return { Key: found.key, ConditionExpression: found.rest };
    throw invalidStatement(
      index,
      'EXISTS() must contain a single item read with additional condition',
    );
  });
  const planned = await forEach(statements, async (statement, index) => {
    const { ReturnValuesOnConditionCheckFailure = 'NONE' } = request.TransactStatements[index]!;
    const returned = { ReturnValuesOnConditionCheckFailure };
    if (statement.kind !== 'EXISTS') {
      return planWrite(catalog, writeOf(statement, tables[index]!), returned);
    }
    return planCheck(catalog, { TableName: statement.table, ...checks[index]!, ...returned });
  });
  const perform = prepareTransaction(catalog, planned, request);
  return async (faults) => ({ Responses: [], ...(await perform(faults)) });
}

/**
 * Translates a write in a transaction. An invalid key gets the error message of the item API
 * instead of PartiQL's.
 */
function writeOf(
  statement: Exclude<Changing, { kind: 'EXISTS' }>,
  { record }: Table,
): Write['request'] | { readonly Put: { readonly TableName: string; readonly Item: Item } } {
  try {
    return toWrite(statement, record).request;
  } catch {
    if (statement.kind === 'INSERT')
      return { Put: { TableName: record.name, Item: statement.item } };
    throw validationError('The provided key element does not match the schema');
  }
}

async function planWrite(
  catalog: Catalog,
  write: ReturnType<typeof writeOf>,
  returned: { readonly ReturnValuesOnConditionCheckFailure: 'ALL_OLD' | 'NONE' },
): Promise<PlannedWrite> {
  if ('Update' in write) return planUpdate(catalog, { ...write.Update, ...returned });
  if ('Delete' in write) return planDelete(catalog, { ...write.Delete, ...returned });
  const { TableName, Item } = write.Put;
  const planned = await planPut(catalog, { TableName, Item });
  const decide = (old: Item | undefined) => {
    if (old !== undefined) throw duplicateItem();
    return planned.decide(old);
  };
  return { ...planned, decide };
}
