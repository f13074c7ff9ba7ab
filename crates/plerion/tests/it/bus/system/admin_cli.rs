//! `plerion admin bus`. The commands block, so the services run on another thread.

use plerion_bus_client::wire::names::payload::{ADMIN_NOTIFICATION, SERVER_ADMIN_REQUEST};
use plerion_bus_client::wire::typed::*;
use plerion_bus_client::{Call, Client, Request, Uuid, envelope};
use serde_json::json;

use super::reconnects::decide;
use super::support::{Server, eventually, service};
use crate::process::{finish, plerion};

/// Returns the output with single spaces between its words, or the error message.
fn admin(server: &Server, arguments: &str) -> Result<String, String> {
    let mut command = plerion(&["admin", &format!("--admin-url=http://{}", server.admin().0), "--format=table", "bus"]);
    command.args(arguments.split(' '));
    let (code, output, errors) = finish(command);
    if code == 0 { Ok(Vec::from_iter(output.split_whitespace()).join(" ")) } else { Err(errors) }
}

async fn report(client: &Client, body: Object) {
    client.notify(ADMIN_NOTIFICATION, EventoMessage { body: Some(body), ..Default::default() }.encode()).await.unwrap();
}

/// Returns when the catalogue has the consumer, and so everything that was reported before it.
async fn register_saga(server: &Server, client: &Client) {
    let saga_consumers = Map([("Checkout".into(), Set(vec!["eu/c_*".into()]))].into());
    report(client, BundleConsumerRegistrationMessage { saga_consumers, ..Default::default() }.to_object()).await;
    eventually("the consumer", async || server.admin().get("bus/consumers").await[0].is_object()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn tables_show_the_state_of_the_bus() {
    let server = Server::start(&[]).await;
    let shop = service(server.address(), "shop").version(3).handler("Hang", |_| std::future::pending());
    let shop = shop.aggregate_command("Put", |request| envelope::respond(request, decide)).connect().await.unwrap();
    for aggregate in ["a", "b"] {
        let command = DomainCommandMessage { aggregate_id: Some(aggregate.into()), ..Default::default() };
        shop.call(Call::enveloped("Put", &command)).await.unwrap();
    }
    let (component, action) = ("Cart".into(), "Put".into());
    let timing = PerformanceServiceTimeMessage { component, action, start: 10, end: 15, ..Default::default() };
    report(&shop, timing.to_object()).await;
    register_saga(&server, &shop).await;
    tokio::spawn(async move { shop.call(Call::new("Hang", "").id(Uuid::from_u128(7))).await });
    server.await_metric("evento_server_forwarding_table_size", 1).await;

    for (arguments, expected) in [
        ("status", &*format!(r#""up": true, "boundPort": {}, "connectedNodes": 1,"#, server.address().port())),
        ("nodes", "IN FLIGHT shop shop-1 3 true false 1"),
        ("services", "INSTANCES shop 3 shop-1"),
        ("handlers shop", "Put AggregateCommandHandler shop"),
        ("requests -n 1", "0007 Hang shop-1 shop-1"),
        ("events --after 1 --context *", "CONTEXT 2 WasPut b"),
        ("consumers", "INSTANCES eu/c_* shop Saga shop-1"),
        ("performance", "MAX MS shop Cart Put 1 5 5"),
    ] {
        let output = admin(&server, arguments).unwrap();
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    for (arguments, is_pinned) in [("pin shop", true), ("unpin shop", false)] {
        admin(&server, arguments).unwrap();
        assert_eq!(server.admin().get("bus/services/shop").await["pinned"], is_pinned);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn consumer_operations_reach_the_consumer_and_report_its_rejection() {
    let (server, (sender, operations)) = (Server::start(&[]).await, std::sync::mpsc::channel());
    let consumer = move |request: Request| {
        let operation = EventoRequest::decode(&request.payload).unwrap().body.unwrap();
        let fields = operation.to_json().unwrap()[1].take();
        let sequence = &fields["eventSequenceNumber"];
        sender.send(json!([operation.simple_class(), sequence, fields["retry"]])).unwrap();
        let body = Object::from_json(&json!(["a.Response", { "success": sequence != 404 }])).ok();
        async { Ok(EventoResponse { body, ..Default::default() }.encode()) }
    };
    let shop = service(server.address(), "shop").handler(SERVER_ADMIN_REQUEST, consumer).connect().await.unwrap();
    register_saga(&server, &shop).await;

    for (arguments, expected) in [
        ("consumer-status eu/c_*", json!(["ConsumerFetchStatusRequestMessage", null, null])),
        ("retry-dead-event eu/c_* 7", json!(["ConsumerSetEventRetryRequestMessage", 7, true])),
        ("retry-dead-event eu/c_* 7 --undo", json!(["ConsumerSetEventRetryRequestMessage", 7, false])),
        ("process-dead-events eu/c_*", json!(["ConsumerProcessDeadQueueRequestMessage", null, null])),
        ("delete-dead-event eu/c_* 7", json!(["ConsumerDeleteDeadEventRequestMessage", 7, null])),
    ] {
        admin(&server, arguments).unwrap();
        assert_eq!(operations.try_recv(), Ok(expected));
    }
    assert!(admin(&server, "delete-dead-event eu/c_* 404").unwrap_err().contains("the consumer rejected"));
}
