// Payment Element ─▶ confirmation token ─▶ our server ─▶ Quorate ─▶ Stripe
//
// The page keeps its purchase until the result is known. So it continues after a reload, a lost answer or a visit to the
// bank's page, and the card is charged once.

const PURCHASE = "purchase";
const POLL_MS = 1000;
/** A bank debit or a voucher takes days, so the page stops asking after a minute. */
const POLLS_MAX = 60;
const REASONS = { "payment-declined": "The payment was declined.", "insufficient-stock": "We do not have that many in stock." };

const form = document.querySelector("form");
const payButton = form.querySelector("button");

/** The server has answered that it will not do this. */
class Refused extends Error {}

async function request(path, body) {
  const post = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(`/checkout/${path}`, body === undefined ? {} : post);
  if (response.ok) return response.json();
  if (response.status >= 500) throw new Error(`The shop answered ${response.status}.`);
  const { detail } = await response.json();
  throw new Refused(typeof detail === "string" ? detail : "Please check your input.");
}

function say(text, style = "") {
  Object.assign(document.getElementById("result"), { textContent: text, className: style });
}

const dollars = (cents) => new Intl.NumberFormat(undefined, { style: "currency", currency: "USD" }).format(cents / 100);
const keep = (purchase) => sessionStorage.setItem(PURCHASE, JSON.stringify(purchase));
const kept = () => JSON.parse(sessionStorage.getItem(PURCHASE));

function loadScript(src) {
  return new Promise((resolve, reject) => {
    const onerror = () => reject(new Error(`${src} could not be loaded.`));
    document.head.append(Object.assign(document.createElement("script"), { src, onload: resolve, onerror }));
  });
}

async function beginPurchase(stripe, elements) {
  const { sku, quantity, email } = form.elements;
  const submitted = await elements.submit();
  if (submitted.error) throw new Refused(submitted.error.message);
  const params = { payment_method_data: { billing_details: { email: email.value } } };
  const { confirmationToken, error } = await stripe.createConfirmationToken({ elements, params });
  if (error) throw new Refused(error.message);
  keep({ body: { attempt: crypto.randomUUID(), sku: sku.value, quantity: Number(quantity.value), email: email.value, confirmation_token: confirmationToken.id } });
}

/** Returns the order once it is paid or has failed, or after a minute. Only the server decides that, not the answer of Stripe.js. */
async function finishPurchase(stripe) {
  const purchase = kept();
  let order = await (purchase.orderId ? request(`orders/${purchase.orderId}`) : request("orders", purchase.body));
  keep(Object.assign(purchase, { orderId: order.id }));
  for (let polls = 0; order.state === "open" && polls < POLLS_MAX; polls += 1) {
    if (order.next_action && !purchase.wasAsked) {
      // Stripe.js shows a dialog or a voucher, or leaves for the bank's page. That page leads back to the order's
      // `return_url`, which is this page, so the step is noted first.
      keep(Object.assign(purchase, { wasAsked: true }));
      await stripe.handleNextAction({ clientSecret: order.next_action.client_secret });
    }
    say("Waiting for your bank …");
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    order = await request(`orders/${order.id}`);
  }
  return order;
}

async function pay(stripe, elements) {
  payButton.disabled = true;
  form.querySelector("fieldset").disabled = true;
  say("Paying …");
  try {
    if (kept() === null) await beginPurchase(stripe, elements);
    const order = await finishPurchase(stripe);
    if (order.state === "failed") throw new Refused(REASONS[order.reason] ?? "The order could not be completed.");
    sessionStorage.removeItem(PURCHASE);
    form.hidden = true;
    if (order.state === "paid") say(`Thank you. You paid ${dollars(order.total)} for order ${order.number}.`, "paid");
    else say(`Thank you. We send order ${order.number} as soon as your payment of ${dollars(order.total)} has arrived.`);
  } catch (error) {
    if (error instanceof Refused) sessionStorage.removeItem(PURCHASE);
    say(kept() === null ? error.message : `${error.message} Press the button again: you are not charged twice.`, "failed");
  }
  payButton.disabled = false;
  form.querySelector("fieldset").disabled = kept() !== null;
}

async function start() {
  const { publishable_key: key, stripe_js_url: url, products } = await request("settings");
  if (!key) throw new Error("Set STRIPE_PUBLISHABLE_KEY, as the README describes.");
  await loadScript(url);
  const stripe = window.Stripe(key);
  const elements = stripe.elements({ mode: "payment", currency: "usd", amount: products[0].price, captureMethod: "automatic" });
  const { sku, quantity } = form.elements;
  sku.append(...products.map((product) => new Option(`${product.name}, ${dollars(product.price)}`, product.sku)));
  for (const name of ["sku", "quantity", "email"]) form.elements[name].value = kept()?.body[name] ?? form.elements[name].value;
  const showTotal = () => {
    const amount = products[sku.selectedIndex].price * quantity.value;
    payButton.textContent = `Pay ${dollars(amount)}`;
    if (Number.isInteger(amount) && amount > 0) elements.update({ amount });
  };
  showTotal();
  form.addEventListener("input", showTotal);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    pay(stripe, elements);
  });
  form.hidden = false;
  elements.create("payment").mount("#payment");
  if (kept() !== null) await pay(stripe, elements);
}

start().catch((error) => say(error.message, "failed"));
