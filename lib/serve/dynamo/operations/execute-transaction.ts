/** ExecuteTransaction: PartiQL statements that all read, or that all write together or not at all. */
import { DynamoError, toDynamoError, validationError } from '../errors.ts';
import { findItem } from '../partiql/find-keys.ts';
import type { Select, Statement } from '../partiql/statement.ts';
import { toWrite, type Write } from '../partiql/to-write.ts';
import { type PreparedRequest, type RequestContext, withFaults } from '../request-faults.ts';
import type { ExecuteTransaction } from '../requests/item-requests.ts';
import type { Catalogue } from '../tables/catalogue.ts';
import type { Table } from '../tables/table.ts';
import type { Item } from '../values/attribute-value.ts';
import { type PlannedWrite, planCheck, planDelete, planPut, planUpdate } from './planned-writes.ts';
import { duplicateItem, readOwnStatement } from './statements.ts';
import { checkAll, prepareTransactGet, prepareTransaction } from './transactions.ts';

type Changing = Exclude<Statement, Select>;

export async function executeTransaction(
  catalogue: Catalogue,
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
  const tables = await forEach(statements, async ({ table }) => catalogue.table(table));
  const perform =
    reads.length > 0
      ? await checkReads(catalogue, reads, tables, request)
      : await checkWrites(catalogue, statements as readonly Changing[], tables, request);
  const target = {
    kind: reads.length > 0 ? 'Read' : 'Write',
    tables: [...new Set(statements.map(({ table }) => table))],
    request,
  } as const;
  return withFaults(catalogue, perform, target, context);
}

/** Mistakes that can be seen without a table are told with the number of their statement. */
function inStatement<T>(index: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DynamoError)) throw error;
    throw validationError(`Validation failed in TransactStatements[${index}]: ${error.message}`);
  }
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
 * Does something for each statement.
 *
 * @throws {DynamoError} TransactionCanceledException with all that went wrong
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
  catalogue: Catalogue,
  reads: readonly Select[],
  tables: readonly Table[],
  { ReturnConsumedCapacity = 'NONE' }: ExecuteTransaction,
): Promise<PreparedRequest> {
  const TransactItems = reads.map(({ table: TableName, where, paths }, index) => {
    const found = inStatement(index, () => findItem(where, tables[index]!.record.keys));
    if (found === null || found.rest !== null) {
      throw validationError(
        `Validation failed in TransactStatements[${index}]: Select statements within ExecuteTransaction must specify the primary key in the where clause.`,
      );
    }
    const projection = paths === null ? {} : { ProjectionExpression: paths };
    return { Get: { TableName, Key: found.key, ...projection } };
  });
  return prepareTransactGet(catalogue, { TransactItems, ReturnConsumedCapacity });
}

async function checkWrites(
  catalogue: Catalogue,
  statements: readonly Changing[],
  tables: readonly Table[],
  request: ExecuteTransaction,
): Promise<PreparedRequest> {
  const checks = statements.map((statement, index) => {
    if (statement.kind !== 'EXISTS') return null;
    const found = findItem(statement.where, tables[index]!.record.keys);
    if (found?.rest) return { Key: found.key, ConditionExpression: found.rest };
    throw validationError(
      `Validation failed in TransactStatements[${index}]: EXISTS() must contain a single item read with additional condition`,
    );
  });
  const planned = await forEach(statements, async (statement, index) => {
    const { ReturnValuesOnConditionCheckFailure = 'NONE' } = request.TransactStatements[index]!;
    const returned = { ReturnValuesOnConditionCheckFailure };
    if (statement.kind !== 'EXISTS') {
      return planWrite(catalogue, writeOf(statement, tables[index]!), returned);
    }
    return planCheck(catalogue, { TableName: statement.table, ...checks[index]!, ...returned });
  });
  const perform = prepareTransaction(catalogue, planned, request);
  return async (faults) => ({ Responses: [], ...(await perform(faults)) });
}

/** Keys that do not fit are told in the words of requests, not in those of single statements. */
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
  catalogue: Catalogue,
  write: ReturnType<typeof writeOf>,
  returned: { readonly ReturnValuesOnConditionCheckFailure: 'ALL_OLD' | 'NONE' },
): Promise<PlannedWrite> {
  if ('Update' in write) return planUpdate(catalogue, { ...write.Update, ...returned });
  if ('Delete' in write) return planDelete(catalogue, { ...write.Delete, ...returned });
  const { TableName, Item } = write.Put;
  const planned = await planPut(catalogue, { TableName, Item });
  const decide = (old: Item | undefined) => {
    if (old !== undefined) throw duplicateItem();
    return planned.decide(old);
  };
  return { ...planned, decide };
}
