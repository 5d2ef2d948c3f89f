/**
 * Encodes the calls for map items between a client and the cluster's thread. All messages of one
 * iteration of the event loop travel as one byte array, which is called a batch. A message is one
 * byte for its type, the ID of its call if it has one, and the fields that `item-formats.ts` defines.
 *
 * Invariants:
 * 1. Messages arrive in the order in which they were posted.
 * 2. A message is delivered only if it is valid, and a response only if it has the format of the
 *    method that was called.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../lib/core/base/bytes.ts';
import type { ErrorData } from '../../lib/core/error-serialization.ts';
import { flag } from '../../lib/core/protocol/field-types.ts';
import type { FieldType } from '../../lib/core/protocol/layout.ts';
import { setImmediate } from '../system/host-time.ts';
import { type CallMessage, ONE_WAY_ID } from './call-port.ts';
import { checkValid, packed } from './formats.ts';
import { cachedItem, methodFormats } from './item-formats.ts';
import type { CacheUpdate } from './item-messages.ts';
import type { MessageLink } from './message-link.ts';
import { struct, text } from './schemas.ts';

const Type = { Call: 1, Answer: 2, Failure: 3, Abandon: 4, Cache: 5, Clear: 6 } as const;

/** A batch is sent early once it reaches this size, so that the other side can start on it. */
const BATCH_BYTES_MAX = 64 * 1024;

/**
 * The maximum number of incoming calls in flight. A correct client waits for at most half as many
 * (`clientCountMax`). The other half leaves room for calls that it has abandoned.
 */
export const CALL_COUNT_MAX = 1024 * 1024;

const errorFormat = packed<ErrorData>(struct({ name: text, message: text }));

export type ItemMessage = CallMessage | CacheUpdate;

interface Method {
  readonly name: string;
  readonly code: number;
  readonly request: FieldType<unknown>;
  readonly response: FieldType<unknown>;
}

export class ItemLink {
  private readonly port: Pick<MessageLink, 'postMessage'>;
  private readonly methods: readonly Method[];
  private readonly methodsByName: ReadonlyMap<string, Method>;
  private readonly batch = new ByteWriter();
  private isScheduled = false;
  /** The method of each outgoing call that is waiting for its response, by call ID. */
  private readonly outgoing = new Map<number, Method>();
  private incomingCount = 0;

  constructor(port: Pick<MessageLink, 'postMessage'>, partitionCount: number) {
    this.port = port;
    this.methods = Object.entries(methodFormats(partitionCount)).map(
      ([name, [request, response]], code) => ({ name, code, request, response }),
    );
    this.methodsByName = new Map(this.methods.map((method) => [method.name, method]));
  }

  /** Adds a message to the batch, which is sent at the end of this iteration of the event loop. */
  postMessage(message: CallMessage): void {
    const { batch } = this;
    const start = batch.length;
    try {
      this.write(message);
    } catch (error) {
      batch.length = start;
      throw error;
    }
    if (batch.length >= BATCH_BYTES_MAX) this.flush();
    else if (!this.isScheduled) {
      this.isScheduled = true;
      setImmediate(this.onScheduled);
    }
  }

  /** Adds a cache update to the batch. It waits for another message, unless the batch is full. */
  postLater(update: CacheUpdate): void {
    const { batch } = this;
    batch.uint8(update.type === 'cache' ? Type.Cache : Type.Clear);
    if (update.type === 'cache') cachedItem.write(batch, update);
    if (batch.length >= BATCH_BYTES_MAX) this.flush();
  }

  private readonly onScheduled = (): void => {
    this.isScheduled = false;
    this.flush();
  };

  /** Sends the batch now. */
  flush(): void {
    if (this.batch.length === 0) return;
    const bytes = this.batch.take();
    this.port.postMessage(bytes, [bytes.buffer]);
  }

  private write(message: CallMessage): void {
    const { batch } = this;
    const { id } = message;
    switch (message.type) {
      case 'call': {
        const method = this.writeHeader(Type.Call, id, message.method);
        flag.write(batch, message.isCancelable !== false);
        method.request.write(batch, message.request);
        if (id !== ONE_WAY_ID) this.outgoing.set(id, method);
        return;
      }
      case 'answer':
        this.writeHeader(Type.Answer, id, message.method).response.write(batch, message.value);
        this.incomingCount--;
        return;
      case 'failure':
        batch.uint8(Type.Failure);
        batch.varint(id);
        errorFormat.write(batch, message.error);
        this.incomingCount--;
        return;
      case 'abandon':
        batch.uint8(Type.Abandon);
        batch.varint(id);
        this.outgoing.delete(id);
    }
  }

  private writeHeader(type: number, id: number, methodName: string): Method {
    const method = this.methodsByName.get(methodName)!;
    this.batch.uint8(type);
    this.batch.varint(id);
    this.batch.uint8(method.code);
    return method;
  }

  /**
   * Decodes a batch from the other side, and delivers its messages in order.
   *
   * @throws {MalformedError} at the first invalid message
   */
  receive(batch: Uint8Array, deliver: (message: ItemMessage) => void): void {
    const reader = new ByteReader(batch);
    while (!reader.isAtEnd) deliver(this.read(reader));
  }

  private read(reader: ByteReader): ItemMessage {
    const type = reader.uint8();
    if (type === Type.Cache) return cachedItem.read(reader);
    if (type === Type.Clear) return { type: 'clear' };
    const id = reader.varint();
    switch (type) {
      case Type.Call: {
        if (this.incomingCount >= CALL_COUNT_MAX)
          throw new MalformedError('Too many requests in flight');
        const { name, request } = this.readMethod(reader);
        const isCancelable = flag.read(reader);
        if (id !== ONE_WAY_ID) this.incomingCount++;
        return { type: 'call', id, method: name, isCancelable, request: request.read(reader) };
      }
      case Type.Answer: {
        const method = this.readMethod(reader);
        // The response to an abandoned call has no entry in `outgoing`, and is ignored later.
        checkValid((this.outgoing.get(id) ?? method) === method, 'response');
        this.outgoing.delete(id);
        return { type: 'answer', id, method: method.name, value: method.response.read(reader) };
      }
      case Type.Failure:
        this.outgoing.delete(id);
        return { type: 'failure', id, error: errorFormat.read(reader) };
      case Type.Abandon:
        return { type: 'abandon', id };
      default:
        throw new MalformedError('Unknown message type');
    }
  }

  private readMethod(reader: ByteReader): Method {
    const method = this.methods[reader.uint8()];
    if (method === undefined) throw new MalformedError('Unknown method');
    return method;
  }
}
