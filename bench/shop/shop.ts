/** The data model and the operations of the order service that both stores implement. */

export interface OrderLine {
  readonly sku: string;
  readonly name: string;
  readonly quantity: number;
  readonly price: number;
}

export interface Order {
  readonly id: string;
  /** A guest's order has no customer. */
  readonly customer: string | undefined;
  readonly country: string;
  readonly at: Date;
  readonly total: number;
  readonly lines: readonly OrderLine[];
  /** The migration adds this field. */
  readonly month?: string;
}

export type Sequence<Item> = Iterable<Item> | AsyncIterable<Item>;

export interface Shop {
  /** Stores the orders, and gives each product {@link INITIAL_STOCK}. */
  load(orders: Sequence<Order>, skus: readonly string[]): Promise<void>;
  get(id: string): Promise<Order | undefined>;
  set(order: Order): Promise<unknown>;
  delete(id: string): Promise<unknown>;
  newestOf(customer: string): Promise<Order[]>;
  newestBefore(date: Date): Promise<Order[]>;
  /** Returns the revenue in cents from `start` up to, but excluding, `end`. */
  revenue(start: Date, end: Date): Promise<number>;
  checkOut(order: Order): Promise<unknown>;
  count(): Promise<number>;
  countIn(country: string): Promise<number>;
  /** Applies {@link withMonth} to all orders, and returns their number. */
  addMonths(): Promise<number>;
  /** Creates an index of the months, and returns the number of orders in this month. */
  indexMonths(month: string): Promise<number>;
  backUp(directory: string): Promise<unknown>;
  orders(): Sequence<Order>;
  stock(): Sequence<readonly [sku: unknown, level: number]>;
  countEmails(): Promise<number>;
  close(): Promise<unknown>;
}

export type OpenShop = (directory: string) => Promise<Shop>;

export const INITIAL_STOCK = 1_000_000;
export const PAGE_LENGTH = 20;

export function totalOf(lines: readonly OrderLine[]): number {
  return lines.reduce((sum, { quantity, price }) => sum + quantity * price, 0);
}

/** Returns the total as an integer, so that a sum does not depend on the order of its terms. */
export function centsOf(order: Order): number {
  return Math.round(100 * order.total);
}

export function monthOf(order: Order): string {
  return order.at.toISOString().slice(0, 7);
}

export function withMonth(order: Order): Order {
  return { ...order, month: monthOf(order) };
}

/** Returns the quantity of each product, which can appear on several lines. */
export function quantitiesOf({ lines }: Order): Map<string, number> {
  const quantities = new Map<string, number>();
  for (const { sku, quantity } of lines) quantities.set(sku, (quantities.get(sku) ?? 0) + quantity);
  return quantities;
}

export function parseOrder(json: string): Order {
  const order = JSON.parse(json);
  order.at = new Date(order.at);
  return order;
}
