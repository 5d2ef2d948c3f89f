/** Calls DynamoDB API operations directly on a cluster in this process, without an HTTP server. */

import { untilAborted } from '../../core/base/until-aborted.ts';
import { type ApiCaller, ApiError } from '../../dynamodb/move/api-client.ts';
import { DynamoError } from '../dynamo/errors.ts';
import type { DynamoService } from '../dynamo/service.ts';

export class ServiceCaller implements ApiCaller {
  readonly url = 'this process';
  readonly signal: AbortSignal;
  private readonly service: DynamoService;

  constructor(service: DynamoService, signal: AbortSignal) {
    this.service = service;
    this.signal = signal;
  }

  async request<T>(operation: string, body: object): Promise<T> {
    try {
      return (await untilAborted(this.service.request(operation, body), this.signal)) as T;
    } catch (error) {
      if (error instanceof DynamoError) throw new ApiError(error.type, error.message);
      throw error;
    }
  }
}
