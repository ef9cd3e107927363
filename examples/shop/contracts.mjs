// The contracts between the shop's programs. The customer chooses each order's id, which makes
// ordering idempotent.
import { defineService, defineTopic } from "portal-kv/micro";
import { z } from "zod";

const item = z.string().min(1);
const wish = z.object({ id: z.string().min(1), item, count: z.int().positive() });
const order = wish.extend({ email: z.email(), cents: z.int(), placedAt: z.date() });

export const catalog = defineService("catalog", {
  price: { request: item, response: z.int(), idempotent: true },
  // The highest version wins, so a late first attempt cannot overwrite a newer price.
  setPrice: {
    request: z.object({ item, cents: z.int().positive(), version: z.int() }),
    idempotent: true,
  },
});

export const stock = defineService("stock", {
  left: { request: item, response: z.int(), idempotent: true },
  setLeft: { request: z.object({ item, count: z.int().min(0) }) },
  reserve: { request: wish, idempotent: true },
});

export const orders = defineService("orders", {
  place: { request: wish.extend({ email: z.email() }), response: order, idempotent: true },
});

export const orderPlaced = defineTopic("order.placed", order);
