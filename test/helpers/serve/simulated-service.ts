/** The DynamoDB operations on a simulated cluster, for tests that need neither threads nor HTTP. */

import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';

export type Call = <T = Record<string, unknown>>(operation: string, request: object) => Promise<T>;

/**
 * Creates a service and returns a function that calls its operations. Service errors are thrown
 * unchanged.
 */
export function openSimulatedService(): Call {
  const cluster = SimulatedCluster.open({
    nodes: 1,
    limits: { keyBytesMax: 8192 },
  });
  const service = new DynamoService(cluster, noFaults);
  return async <T>(operation: string, request: object) =>
    (await cluster.settle(service.request(operation, request))) as T;
}

/**
 * Returns a CreateTable request with the string partition key `id` and the numeric sort key `at`.
 */
export function tableRequest(TableName: string, more: object = {}) {
  return {
    TableName,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [
      { AttributeName: 'id', AttributeType: 'S' },
      { AttributeName: 'at', AttributeType: 'N' },
    ],
    KeySchema: [
      { AttributeName: 'id', KeyType: 'HASH' },
      { AttributeName: 'at', KeyType: 'RANGE' },
    ],
    ...more,
  };
}
