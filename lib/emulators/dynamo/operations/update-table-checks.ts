/**
 * The checks of `UpdateTable` that do not need the table. DynamoDB allows only a few kinds of
 * changes to be combined in one request.
 */
import { invalidParameter, validationError } from '../errors.ts';
import type { IndexUpdate, UpdateTable } from '../requests/table-requests.ts';

/** @throws {DynamoError} ValidationException */
export function checkUpdate(request: UpdateTable): void {
  const { GlobalSecondaryIndexUpdates: updates } = request;
  const changes = changesIn(request);
  if (changes.length === 0 || (changes.length === 1 && updates?.length === 0)) {
    throw validationError(
      'At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates, SSESpecification, ReplicaUpdates, MultiAccountReplicaReady, ReplicaTransitRoleArn, MultiRegionConsistency, DeletionProtectionEnabled, OnDemandThroughput, WarmThroughput or TableClass is required',
    );
  }
  if (updates?.length === 0) throw invalidParameter('List of GlobalSecondaryIndexUpdates is empty');
  if (request.BillingMode === 'PROVISIONED' && request.ProvisionedThroughput === undefined) {
    throw invalidParameter(
      'ProvisionedThroughput must be specified when BillingMode is PROVISIONED',
    );
  }
  checkIndexUpdates(updates ?? []);
  const problem = problemOfCombination(request, changes);
  if (problem !== null) throw invalidParameter(problem);
}

type Change = Exclude<keyof UpdateTable, 'TableName' | 'AttributeDefinitions'>;

function changesIn(request: UpdateTable): readonly Change[] {
  const names = Object.keys(request) as (keyof UpdateTable)[];
  return names.filter((name) => name !== 'TableName' && name !== 'AttributeDefinitions');
}

function checkIndexUpdates(updates: readonly IndexUpdate[]): void {
  const names = new Set<string>();
  for (const update of updates) {
    const [action, ...others] = Object.values(update);
    if (action === undefined) {
      throw invalidParameter(
        'One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, GlobalSecondaryIndexUpdate.Delete must not be null',
      );
    }
    if (others.length > 0) {
      throw invalidParameter(
        'Only one global secondary index action is allowed per GlobalSecondaryIndexUpdate object',
      );
    }
    const { IndexName: name } = action;
    if (names.has(name)) {
      throw invalidParameter(
        `Only one global secondary index update per index is allowed simultaneously. Index: ${name}`,
      );
    }
    names.add(name);
  }
}

/**
 * The changes that must be the only one in their request, in the order in which DynamoDB reports
 * them.
 */
const exclusiveChanges: readonly (readonly [Change, string])[] = [
  ['SSESpecification', 'Server-Side Encryption modification'],
  ['TableClass', 'TableClass modification'],
  ['DeletionProtectionEnabled', 'DeletionProtection modification'],
];

/** Returns the error message if a request's changes cannot be combined, or `null`. */
function problemOfCombination(request: UpdateTable, changes: readonly Change[]): string | null {
  const has = (...names: readonly Change[]) => names.some((name) => changes.includes(name));
  // DynamoDB rejects a request that changes both deletion protection and the billing mode. Earlier
  // Ringlet releases accepted such a request, so it stays allowed.
  const isGrandfathered =
    changes.length === 2 && has('DeletionProtectionEnabled') && has('BillingMode');
  const exclusive =
    changes.length > 1 && !isGrandfathered && exclusiveChanges.find(([name]) => has(name));
  if (exclusive) return `${exclusive[1]} must be the only operation in the request`;
  if (has('OnDemandThroughput') && has('StreamSpecification', 'WarmThroughput')) {
    return 'OnDemandThroughput can only be combined with BillingMode in an UpdateTable request';
  }
  const isBilled = has('ProvisionedThroughput');
  const updates = request.GlobalSecondaryIndexUpdates ?? [];
  const changed = updates.find(({ Update }) => Update === undefined);
  if (changed !== undefined) {
    if (has('StreamSpecification')) {
      return 'You cannot create or delete index while changing stream status';
    }
    if (has('WarmThroughput')) {
      const action = changed.Create === undefined ? 'Delete' : 'Create';
      return `${action} global secondary index cannot be specified when updating WarmThroughput`;
    }
    if (isBilled) return 'You cannot create or delete index while updating table IOPS';
  }
  if (has('WarmThroughput') && has('StreamSpecification', 'BillingMode', 'ProvisionedThroughput')) {
    return 'WarmThroughput must be the only operation in the request';
  }
  if (!isBilled || !has('StreamSpecification')) return null;
  return 'You cannot modify stream status while updating table IOPS';
}
