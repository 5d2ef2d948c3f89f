/**
 * The wire format of messages and frames. A frame is one buffer with all the messages that a turn
 * sends from one thread to another.
 *
 * A message is encoded as its kind number followed by its fields (see `layout.ts`). A frame starts
 * with a 20-byte header: version (4), message count (4), acknowledged bytes (4), and the time of
 * the first message by the sender's clock (8). Each message follows with its length (4), source
 * (2), target (2) and encoding.
 *
 * The acknowledged bytes implement credit-based flow control. They are the size of the frames that
 * the sender has received since it last sent one. A frame without messages only returns this
 * credit.
 *
 * Invariants:
 * 1. `readMessage` returns the message that `writeMessage` was given, except that timeouts are
 *    rounded up to integer milliseconds. It never returns a message with the wrong shape.
 *    Decoded byte arrays are views of the input.
 * 2. A corrupt or unknown message is dropped, but the other messages in its frame are still
 *    delivered.
 */
import type { ActorAddress } from '../base/address.ts';
import {
  allocateBytes,
  ByteReader,
  ByteWriter,
  copyBytes,
  MalformedError,
  writeBinaryString,
} from '../base/bytes.ts';
import { type Message, messageCodecs } from './messages.ts';

/** Appends an encoded message to `writer`. */
export function writeMessage(writer: ByteWriter, message: Message): void {
  writer.uint8(message.kind);
  messageCodecs[message.kind]!.write(writer, message);
}

/**
 * Decodes one message. @throws {MalformedError} if the encoding is invalid or the kind is unknown
 */
export function readMessage(reader: ByteReader): Message {
  const kind = reader.uint8();
  const codec = messageCodecs[kind];
  if (codec === undefined) throw new MalformedError(`unknown message kind ${kind}`);
  return codec.read(reader);
}

/** The estimated size of a message without its keys, records and contexts. */
const FIXED_BYTES = 32;

/**
 * Estimates the size of a message for mailbox limits and bandwidth-limited links. It does not
 * encode the message, and the result is the same whether or not the message leaves its thread.
 */
export function messageBytes(message: Message): number {
  return FIXED_BYTES + messageCodecs[message.kind]!.size(message);
}

// --------------------------------------------------------- building and reading frames of messages

const FRAME_VERSION = 2;
const HEADER_SIZE = 20;
const MESSAGE_HEADER_SIZE = 8;

/** Packs messages into a frame. The builder can be reused after each {@link take}. */
export class FrameBuilder {
  private readonly writer: ByteWriter;
  /** The number of messages added to the current frame. */
  count = 0;
  /** The size of the current frame in bytes, including its header. */
  size = HEADER_SIZE;

  /** @param capacity The initial size of the buffer in bytes. */
  constructor(capacity = 64 * 1024) {
    this.writer = new ByteWriter(capacity);
    this.writer.skip(HEADER_SIZE);
  }

  add(source: ActorAddress, target: ActorAddress, message: Message): void {
    const { writer } = this;
    const start = writer.skip(MESSAGE_HEADER_SIZE);
    writeMessage(writer, message);
    writer.patchUint32(start, writer.length - start - MESSAGE_HEADER_SIZE);
    writer.patchUint32(start + 4, (target << 16) | source);
    this.count++;
    this.size = writer.length;
  }

  /** Completes the frame and returns it in a buffer that may be transferred. */
  take(acknowledgedBytes: number, firstMs = 0): Uint8Array<ArrayBuffer> {
    const frame = this.seal(acknowledgedBytes, firstMs).take();
    this.writer.skip(HEADER_SIZE);
    return frame;
  }

  /**
   * Completes the frame and returns it as a binary string, which {@link bytesOfFrame} converts
   * back.
   */
  takeText(acknowledgedBytes: number, firstMs: number): string {
    const frame = this.seal(acknowledgedBytes, firstMs).takeBinaryString();
    this.writer.skip(HEADER_SIZE);
    return frame;
  }

  /** Fills in the frame's header and resets the counters for the next frame. */
  private seal(acknowledgedBytes: number, firstMs: number): ByteWriter {
    const { writer } = this;
    writer.patchUint32(0, FRAME_VERSION);
    writer.patchUint32(4, this.count);
    writer.patchUint32(8, acknowledgedBytes);
    writer.patchFloat64(12, firstMs);
    this.count = 0;
    this.size = HEADER_SIZE;
    return writer;
  }
}

/**
 * Returns the bytes of a frame that was sent as bytes or as a binary string. The result may share
 * its buffer.
 */
export function bytesOfFrame(frame: Uint8Array | string): Uint8Array {
  if (typeof frame !== 'string') return frame;
  const bytes = allocateBytes(frame.length);
  writeBinaryString(bytes, 0, frame);
  return bytes;
}

/** The receiver of a frame's decoded messages. */
export interface FrameSink {
  deliver(source: ActorAddress, target: ActorAddress, message: Message, size: number): void;
  /** Called for each message that could not be decoded. */
  malformed(source: ActorAddress, target: ActorAddress): void;
}

/**
 * The largest frame whose messages are decoded as views. In a larger frame, each message that takes
 * less than half of the frame is copied. Otherwise, under load, every queued message would keep its
 * entire frame in memory.
 */
const SHARED_BYTES_MAX = 1 << 20;

/** Decodes a received frame. */
export class FrameReader {
  declare private readonly reader: ByteReader;
  /** The number of messages in the frame. */
  declare readonly count: number;
  /**
   * The flow control credit: the bytes that the frame's sender has received since its previous
   * frame.
   */
  declare readonly acknowledgedBytes: number;
  /**
   * The time at which the first message was added, by the sender's clock, or 0 if the frame is
   * empty.
   */
  declare readonly firstMs: number;

  /** @throws {MalformedError} if the header cannot be read */
  constructor(frame: Uint8Array) {
    const reader = new ByteReader(frame);
    if (reader.uint32() !== FRAME_VERSION) throw new MalformedError('frame version');
    this.reader = reader;
    this.count = reader.uint32();
    this.acknowledgedBytes = reader.uint32();
    this.firstMs = reader.float64();
  }

  /**
   * Passes every message to `sink`, in order.
   *
   * @throws {MalformedError} if the frame's own structure is corrupt, rather than a message in it
   */
  deliver(sink: FrameSink): void {
    const { reader, count } = this;
    const frameSize = reader.bytes.length;
    for (let index = 0; index < count; index++) {
      const length = reader.uint32();
      const addresses = reader.uint32();
      const source = (addresses & 0xffff) as ActorAddress;
      const target = (addresses >>> 16) as ActorAddress;
      const start = reader.skip(length);
      const end = reader.offset;
      reader.offset = start;
      const isCopied = frameSize > SHARED_BYTES_MAX && length < frameSize / 2;
      const body = isCopied ? new ByteReader(copyBytes(reader.bytes.subarray(start, end))) : reader;
      const bodyEnd = body.offset + length;
      let message: Message | null = null;
      try {
        message = readMessage(body);
      } catch (error) {
        if (!(error instanceof MalformedError)) throw error;
      }
      const isWhole = body.offset === bodyEnd;
      reader.offset = end;
      if (message === null || !isWhole) sink.malformed(source, target);
      else sink.deliver(source, target, message, length + MESSAGE_HEADER_SIZE);
    }
    if (!reader.isAtEnd) throw new MalformedError('bytes after the last message');
  }
}
