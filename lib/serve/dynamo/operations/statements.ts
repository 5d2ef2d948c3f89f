/** ExecuteStatement and BatchExecuteStatement: PartiQL, turned into the requests that do the same. */

import { codeOf, DynamoError, toDynamoError, validationError } from '../errors.ts';
import { findItem } from '../partiql/find-keys.ts';
import { readStatement, type Statement } from '../partiql/statement.ts';
import { toWrite, type Write } from '../partiql/to-write.ts';
import {
  type PreparedRequest,
  type RequestContext,
  type RequestTarget,
  withFaults,
} from '../request-faults.ts';
import type { NamedRequest } from '../request-names.ts';
import type { BatchExecuteStatement, ExecuteStatement } from '../requests/item-requests.ts';
import type { Catalogue } from '../tables/catalogue.ts';
import { type Item, readAttributeValue } from '../values/attribute-value.ts';
import { addCapacities, isCounted } from './capacity.ts';
import { prepareDelete, preparePut, prepareUpdate } from './items.ts';
import { prepareSelect } from './select.ts';

/** The operation that a statement stands for. */
interface Plan {
  readonly kind: 'Read' | 'Write';
  readonly table: string;
  /** The name of the index that the statement reads; `null` for the table. */
  readonly index: string | null;
  /** The item that it is about, if it names the whole key. */
  readonly key: Item | null;
  /** @throws {DynamoError} what the requests throw that the statement stands for */
  check(): Promise<PreparedRequest>;
}

interface Answer {
  readonly Items: readonly Item[];
  readonly ConsumedCapacity?: object;
}

export async function executeStatement(
  catalogue: Catalogue,
  request: ExecuteStatement,
  context: RequestContext,
): Promise<object> {
  const found = await plan(catalogue, request);
  return withFaults(catalogue, await found.check(), targetOf(found, request), context);
}

function targetOf({ kind, table, index }: Plan, request: NamedRequest): RequestTarget {
  return { kind, tables: [table], index, request };
}

/** @throws {DynamoError} ValidationException */
export function readOwnStatement({
  Statement: text,
  Parameters: parameters = [],
}: Pick<ExecuteStatement, 'Statement' | 'Parameters'>): Statement {
  return readStatement(
    text,
    parameters.map((value) => readAttributeValue(value)),
  );
}

/** @throws {DynamoError} ValidationException, ResourceNotFoundException */
async function plan(catalogue: Catalogue, request: ExecuteStatement): Promise<Plan> {
  const statement = readOwnStatement(request);
  if (statement.kind === 'EXISTS') {
    throw validationError('EXISTS can only be used in ExecuteTransaction write requests.');
  }
  if (statement.index !== null && statement.kind !== 'SELECT') {
    throw validationError('This operation is not supported on an index');
  }
  const { record } = await catalogue.table(statement.table);
  if (statement.kind === 'SELECT') {
    // An index may have several items for a key.
    const found = statement.index === null ? findItem(statement.where, record.keys) : null;
    const key = found?.key ?? null;
    const check = () => prepareSelect(catalogue, record, statement, request);
    return { kind: 'Read', table: record.name, index: statement.index, key, check };
  }
  const write = toWrite(statement, record);
  const returned = 'returned' in statement ? statement.returned : 'NONE';
  const check = async (): Promise<PreparedRequest> => {
    const perform = await checkWrite(catalogue, write, returned, request);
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
  catalogue: Catalogue,
  { request: write }: Write,
  ReturnValues: 'NONE' | 'ALL_OLD' | 'ALL_NEW' | 'UPDATED_OLD' | 'UPDATED_NEW',
  request: ExecuteStatement,
): Promise<PreparedRequest> {
  const { ReturnConsumedCapacity = 'NONE', ReturnValuesOnConditionCheckFailure = 'NONE' } = request;
  const wanted = { ReturnValues, ReturnConsumedCapacity, ReturnValuesOnConditionCheckFailure };
  if ('Update' in write) return prepareUpdate(catalogue, { ...write.Update, ...wanted });
  if ('Delete' in write) return prepareDelete(catalogue, { ...write.Delete, ...wanted });
  const perform = await preparePut(catalogue, { ...write.Put, ReturnConsumedCapacity });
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

export function duplicateItem(): DynamoError {
  return new DynamoError('DuplicateItemException', 'Duplicate primary key exists in table');
}

/** A statement of a batch, as far as it got. */
interface Member {
  readonly plan?: Plan;
  readonly perform?: PreparedRequest;
  readonly error?: DynamoError;
}

/** Each statement succeeds or fails by itself. */
export async function batchExecuteStatement(
  catalogue: Catalogue,
  { Statements: statements, ReturnConsumedCapacity: mode = 'NONE' }: BatchExecuteStatement,
  context: RequestContext,
): Promise<object> {
  const members = await Promise.all(
    statements.map((one) => checkMember(catalogue, { ...one, ReturnConsumedCapacity: mode })),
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
  const answers = new Map<string, Answer[]>();
  const responses = await Promise.all(
    members.map(async ({ plan, perform, error }, index) => {
      if (perform === undefined) return describeError(error!, plan);
      const { table } = plan!;
      try {
        const answer = (await withFaults(
          catalogue,
          perform,
          targetOf(plan!, statements[index]!),
          context,
        )) as Answer;
        answers.set(table, [...(answers.get(table) ?? []), answer]);
        const [item] = answer.Items;
        return { TableName: table, ...(item && { Item: item }) };
      } catch (error) {
        return describeError(toDynamoError(error), plan);
      }
    }),
  );
  const capacities = [...answers.values()].map(addCapacities);
  return { Responses: responses, ...(isCounted(mode) && { ConsumedCapacity: capacities }) };
}

async function checkMember(catalogue: Catalogue, request: ExecuteStatement): Promise<Member> {
  let found: Plan | undefined;
  try {
    found = await plan(catalogue, request);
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
  // Errors name the table if the statement got as far as an item.
  const table = plan === undefined || plan.key === null ? {} : { TableName: plan.table };
  return { Error: { ...described, ...(item ? { Item: item } : {}) }, ...table };
}
