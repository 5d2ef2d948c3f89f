/**
 * Runs the Lua scripts of `EVAL` and `EVALSHA`. Each script is compiled once and cached, and runs
 * as one atomic transaction on the keys that it declares.
 *
 * Invariant: a transaction can restart, so every run starts from a clean state and has no side
 * effects outside its snapshot.
 */
import { createHash } from 'node:crypto';
import type { Items } from './items.ts';
import { compile } from './lua/compile.ts';
import { jsonFunctions } from './lua/json.ts';
import { globalsOf } from './lua/library.ts';
import { Operators } from './lua/operators.ts';
import {
  formatNumber,
  LimitError,
  LuaError,
  type LuaFunction,
  Table,
  toInteger,
  toNumber,
  toText,
  type Value,
} from './lua/values.ts';
import {
  itemsOf,
  oneLine,
  type ProtocolVersion,
  type Reply,
  ReplyDouble,
  ReplyError,
  ReplyMap,
  ReplyPairs,
  ReplySet,
  ReplyText,
  ReplyTyped,
} from './reply.ts';
import type { Request } from './request-parser.ts';

/**
 * Executes a Redis command that a script calls.
 * @throws {ReplyError}
 */
export type RunCommand = (request: Request, items: Items, call: ScriptCall) => Reply;

const SCRIPT_COUNT_MAX = 1000;
const SCRIPT_BYTES_MAX = 1024 * 1024;

export interface ScriptCall {
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  readonly isReadonly: boolean;
}

export interface Script {
  /** The SHA-1 digest of the script's source. */
  readonly name: string;
  readonly source: Buffer;
  run: LuaFunction;
  /**
   * True if the script overflowed the JavaScript stack and was recompiled in deep mode, which uses
   * an explicit call stack.
   */
  isDeep: boolean;
  readonly effect: ReturnType<typeof readShebang>;
}

export class Scripts {
  private readonly runCommand: RunCommand;
  private readonly scripts = new Map<string, Script>();
  private readonly stringLibrary = new Table();
  private readonly operators = new Operators(this.stringLibrary);
  private readonly globals: Table;
  /** The arguments and keys of the running script, or `null` between runs. */
  private running: { readonly call: ScriptCall; readonly items: Items } | null = null;
  /**
   * The RESP version that the script selected with `redis.setresp`, which determines how replies
   * map to Lua values.
   */
  private version: ProtocolVersion = 2;

  constructor(runCommand: RunCommand) {
    this.runCommand = runCommand;
    this.globals = globalsOf(this.operators, this.stringLibrary);
    this.globals.set('cjson', jsonFunctions(this.operators));
    this.globals.set('redis', this.redisFunctions());
    const missing: LuaFunction = (_, name) =>
      this.operators.fail(
        `Script attempted to access nonexistent global variable '${String(name)}'`,
      );
    this.globals.meta = Table.of({ __index: missing });
    for (const value of [...this.globals.others.values(), this.globals]) {
      if (value instanceof Table) value.isReadonly = true;
    }
  }

  /**
   * Returns a script from the cache, or compiles it.
   * @throws {ReplyError}
   */
  load(source: Buffer): Script {
    const name = createHash('sha1').update(source).digest('hex');
    const script = this.scripts.get(name) ?? this.translate(name, source, false);
    // Reinserting the script keeps the cache in least-recently-used order.
    this.scripts.delete(name);
    this.scripts.set(name, script);
    if (this.scripts.size > SCRIPT_COUNT_MAX) {
      this.scripts.delete(this.scripts.keys().next().value!);
    }
    return script;
  }

  find(name: Buffer): Script | undefined {
    return this.scripts.get(textOf(name).toLowerCase());
  }

  clear(): void {
    this.scripts.clear();
  }

  private translate(name: string, source: Buffer, isDeep: boolean): Script {
    if (source.length > SCRIPT_BYTES_MAX) {
      throw new ReplyError(`ERR the script exceeds the size limit of ${SCRIPT_BYTES_MAX} bytes`);
    }
    const text = source.toString('latin1');
    const effect = readShebang(text);
    try {
      const { code, constants } = compile(text.replace(/^#![^\n]*/, ''), isDeep);
      const run = new Function('o', 'k', 'g', code)(this.operators, constants, this.globals);
      return { name, source, run, isDeep, effect };
    } catch (error) {
      if (error instanceof LuaError) {
        throw new ReplyError(`ERR Error compiling script (new function): ${error.message}`);
      }
      // A deeply nested script can exceed the JavaScript engine's own limits when the generated
      // code is compiled.
      if (error instanceof RangeError || error instanceof SyntaxError) {
        throw new ReplyError(
          'ERR Error compiling script (new function): the script is nested too deeply',
        );
      }
      throw error;
    }
  }

  /**
   * Runs a script. After a stack overflow, it recompiles the script to use an explicit call stack
   * (deep mode) and reruns it. A failing script returns a {@link ReplyError}, and its earlier
   * writes are kept.
   */
  run(script: Script, call: ScriptCall, items: Items): Reply {
    const undo = items.snapshot.savepoint();
    try {
      return this.runOnce(script, call, items);
    } catch (error) {
      if (!(error instanceof RangeError) || script.isDeep) throw error;
      undo();
      script.run = this.translate(script.name, script.source, true).run;
      script.isDeep = true;
      return this.runOnce(script, call, items);
    }
  }

  /**
   * Runs a script once, starting from a clean state.
   * @throws {RangeError} if the script overflows the JavaScript stack, and was not compiled to use
   * an explicit call stack (deep mode)
   */
  private runOnce({ name, run, isDeep }: Script, call: ScriptCall, items: Items): Reply {
    const { operators, globals } = this;
    operators.isDeep = isDeep;
    this.version = 2;
    globals.others.set('KEYS', Table.of({}, call.keys.map(textOf)));
    globals.others.set('ARGV', Table.of({}, call.args.map(textOf)));
    operators.begin();
    this.running = { call, items };
    try {
      return replyOf(run()[0], this.version);
    } catch (error) {
      const location = ` script: ${name}, on @user_script:${operators.line}.`;
      if (error instanceof LuaError) return errorReplyOf(error.value, location);
      if (error instanceof LimitError) return new ReplyError(`ERR ${error.message}${location}`);
      if (error instanceof RangeError && isDeep) {
        return new ReplyError(`ERR stack overflow${location}`);
      }
      throw error;
    } finally {
      this.running = null;
    }
  }

  private redisFunctions(): Table {
    const calling =
      (onError: (problem: Table) => readonly Value[]): LuaFunction =>
      (...args) => {
        this.operators.step(100);
        try {
          const request = args.map(argumentOf);
          if (request.length === 0) {
            throw new ReplyError(
              'ERR Please specify at least one argument for this redis lib call',
            );
          }
          const { items, call } = this.running!;
          return [toValue(this.runCommand(request, items, call), this.version)];
        } catch (error) {
          if (error instanceof ReplyError) return onError(Table.of({ err: error.message }));
          throw error;
        }
      };
    const tableOf =
      (name: string): LuaFunction =>
      (...args) => {
        const [text] = args;
        if (typeof text !== 'string' || args.length > 1)
          return [Table.of({ err: 'ERR wrong number or type of arguments' })];
        if (name === 'ok') return [Table.of({ ok: text })];
        const own = text.replace(/^-/, '');
        return [Table.of({ err: own.includes(' ') ? own : `ERR ${own}` })];
      };
    return Table.of({
      call: calling((problem) => {
        throw new LuaError(problem);
      }),
      pcall: calling((problem) => [problem]),
      error_reply: tableOf('err'),
      status_reply: tableOf('ok'),
      sha1hex: (...args) => {
        if (args.length !== 1) throw errorOf('ERR wrong number of arguments');
        const text = toText(args[0]) ?? '';
        this.operators.countScan(text);
        return [createHash('sha1').update(Buffer.from(text, 'latin1')).digest('hex')];
      },
      log: () => [],
      setresp: (...args) => {
        const version = toNumber(args[0]);
        if (args.length !== 1) throw errorOf('ERR redis.setresp() requires one argument.');
        if (version !== 2 && version !== 3) throw errorOf('ERR RESP version must be 2 or 3.');
        this.version = version;
        return [];
      },
      replicate_commands: () => [true],
      set_repl: () => [],
      REPL_NONE: 0,
      REPL_AOF: 1,
      REPL_SLAVE: 2,
      REPL_REPLICA: 2,
      REPL_ALL: 3,
      LOG_DEBUG: 0,
      LOG_VERBOSE: 1,
      LOG_NOTICE: 2,
      LOG_WARNING: 3,
    });
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}

function argumentOf(value: Value): Buffer {
  if (typeof value === 'number') return Buffer.from(formatNumber(value, 17));
  if (typeof value === 'string') return Buffer.from(value, 'latin1');
  throw new ReplyError('ERR Lua redis lib command arguments must be strings or integers');
}

function errorOf(text: string): LuaError {
  return new LuaError(Table.of({ err: text }));
}

function toValue(reply: Reply, version: ProtocolVersion): Value {
  const convert = (item: Reply) => toValue(item, version);
  if (reply === null) return version === 3 ? undefined : false;
  if (typeof reply === 'number' || typeof reply === 'bigint') return Number(reply);
  if (typeof reply === 'string') return Table.of({ ok: reply });
  if (reply instanceof Uint8Array) return textOf(reply);
  if (reply instanceof ReplyError) return Table.of({ err: reply.message });
  if (reply instanceof ReplyText) return reply.text;
  if (version === 2) {
    if (reply instanceof ReplyDouble) return formatNumber(reply.value, 17);
    return Table.of({}, itemsOf(reply).map(convert));
  }
  if (reply instanceof ReplyDouble) return Table.of({ double: reply.value });
  if (reply instanceof ReplyPairs) return Table.of({}, reply.pairs.map(convert));
  if (!(reply instanceof ReplyMap)) return Table.of({}, itemsOf(reply).map(convert));
  const map = new Table();
  for (const [name, value] of reply.entries) map.set(convert(name), convert(value));
  return Table.of({ map });
}

/**
 * Converts a Lua value to a reply.
 * @param version The RESP version that the script selected. It affects only booleans.
 */
function replyOf(value: Value, version: ProtocolVersion): Reply {
  const convert = (item: Value) => replyOf(item, version);
  if (typeof value === 'boolean' && version === 3) {
    return value ? new ReplyTyped('#t', 1) : new ReplyTyped('#f', 0);
  }
  if (value === true) return 1;
  if (typeof value === 'number') return toInteger(value);
  if (typeof value === 'string') return Buffer.from(value, 'latin1');
  if (!(value instanceof Table)) return null;
  const names = ['err', 'ok', 'double', 'map', 'set', 'big_number', 'verbatim_string'];
  const [problem, status, double, map, set, long, verbatim] = names.map((name) => value.get(name));
  if (typeof problem === 'string') return errorReplyOf(value, '');
  if (typeof status === 'string') return status;
  if (typeof double === 'number') return new ReplyDouble(double);
  if (map instanceof Table)
    return new ReplyMap([...map.entries()].map(([name, item]) => [convert(name), convert(item)]));
  if (set instanceof Table) return new ReplySet([...set.entries()].map(([item]) => convert(item)));
  if (typeof long === 'string') {
    return new ReplyTyped(`(${long}`, Buffer.from(oneLine(long), 'latin1'));
  }
  const [text, format] = ['string', 'format'].map((name) =>
    verbatim instanceof Table ? verbatim.get(name) : undefined,
  );
  if (typeof text === 'string' && typeof format === 'string') {
    return new ReplyText(Buffer.from(text, 'latin1').toString(), format);
  }
  const end = value.list.indexOf(undefined);
  return (end < 0 ? value.list : value.list.slice(0, end)).map(convert);
}

function errorReplyOf(thrown: Value, location: string): ReplyError {
  const own = thrown instanceof Table ? toText(thrown.get('err')) : undefined;
  const text = own?.replace(/^-/, '') ?? `ERR ${toText(thrown) ?? 'unknown error'}`;
  return new ReplyError(text + location);
}

// The flags that a script's shebang line may have, as in `#!lua flags=no-writes`.

const flags = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'];

/**
 * Parses a script's shebang line, which declares whether it writes. Without that line, the calling
 * command decides.
 * @throws {ReplyError}
 */
function readShebang(source: string): 'reads' | 'writes' | 'unsaid' {
  if (!source.startsWith('#!')) return 'unsaid';
  const [line] = /^.*(?=\n)/.exec(source) ?? [];
  if (line === undefined) throw new ReplyError('ERR Invalid script shebang');
  const [engine, ...options] = line.trim().split(/\s+/);
  if (engine !== '#!lua') {
    throw new ReplyError(`ERR Unexpected engine in script shebang: ${engine}`);
  }
  const found = options.flatMap((option) => {
    if (option.startsWith('flags=')) return option.slice('flags='.length).split(',');
    throw new ReplyError(`ERR Unknown lua shebang option: ${option}`);
  });
  const unknown = found.find((flag) => flag !== '' && !flags.includes(flag));
  if (unknown !== undefined) {
    throw new ReplyError(`ERR Unexpected flag in script shebang: ${unknown}`);
  }
  return found.includes('no-writes') ? 'reads' : 'writes';
}
