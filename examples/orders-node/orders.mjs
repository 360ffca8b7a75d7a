// Charges each order once (docs/services/transactions.md).
import * as distlock from "distlock";

/** Another holder has stored its token in the order. */
export class StaleToken extends Error {}

/**
 * Charges an order unless it is paid. After an error, it is safe to call it again.
 * Each pool.query commits on its own, and returns its connection to the pool.
 * @param {import("pg").Pool} pool
 * @param {string} id
 * @returns {Promise<void>}
 */
export async function charge(pool, id) {
  const found = await pool.query("SELECT 1 FROM orders WHERE id = $1", [id]); // an unknown ID must not create a lock
  if (found.rowCount === 0) throw new Error(`order ${id} does not exist`);
  await distlock.hold("orders", { key: id, waitSeconds: 30 }, async (hold) => {
    /** @type {import("pg").QueryResult<{token: string, cents: number, charge_id: string | null}>} */
    const read = await pool.query(
      "UPDATE orders SET token = GREATEST(token, $2) WHERE id = $1 RETURNING token, cents, charge_id",
      [id, hold.token],
    );
    const [order] = read.rows;
    if (!order) throw new Error(`order ${id} does not exist`);
    if (BigInt(order.token) > hold.token) {
      throw new StaleToken(`order ${id}: stale fencing token ${hold.token}, the order has ${order.token}`);
    }
    if (order.charge_id !== null) return;
    await hold.check();
    const chargeId = await pay(id, order.cents);
    const recorded = await pool.query(
      "UPDATE orders SET charge_id = $3 WHERE id = $1 AND token = $2",
      [id, hold.token, chargeId],
    );
    if (recorded.rowCount === 0) throw new StaleToken(`recording order ${id}: stale fencing token ${hold.token}`);
  });
}

/**
 * Returns the ID of the charge. Replace it with your provider's client.
 * @param {string} idempotencyKey
 * @param {number} cents
 * @returns {Promise<string>}
 */
async function pay(idempotencyKey, cents) {
  const response = await fetch(process.env.PAYMENTS_URL ?? "", {
    method: "POST",
    headers: { "Content-Type": "application/json", "Idempotency-Key": idempotencyKey },
    body: JSON.stringify({ cents }),
    signal: AbortSignal.timeout(30_000),
  });
  if (!response.ok) throw new Error(`the payment service responded with ${response.status}`);
  const created = /** @type {{id?: string}} */ (await response.json());
  if (!created.id) throw new Error("the payment service responded without a charge ID");
  return created.id;
}
