//! A three-member etcd cluster on loopback, and a minimal gRPC client built on the rig's HTTP
//! client. Messages follow etcd's api/etcdserverpb/rpc.proto. Each gRPC frame starts with one flag
//! byte and four length bytes.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use http::Request;
use http::uri::PathAndQuery;
use kedge_rig::http::{Answer, Http};
use kedge_rig::process::Process;
use kedge_rig::wait;

/// An etcd cluster. Dropping it kills the members.
pub struct Etcd {
    /// Client addresses.
    pub clients: Vec<SocketAddr>,
    _members: Vec<Process>,
}

impl Etcd {
    /// Starts `count` members with their data under `folder`, and waits until they accept writes.
    pub async fn start(program: &Path, folder: &Path, count: usize) -> Result<Self> {
        let addresses = wait::free_addresses(2 * count)?;
        let (clients, peers) = addresses.split_at(count);
        let url = |address: &SocketAddr| format!("http://{address}");
        let all: Vec<String> =
            peers.iter().enumerate().map(|(at, peer)| format!("m{at}={}", url(peer))).collect();
        let mut members = Vec::new();
        for (at, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let mut command = Command::new(program);
            command.args(["--name", &format!("m{at}"), "--data-dir"]);
            command.arg(folder.join(format!("etcd-{at}")));
            for (flag, value) in [
                ("--listen-client-urls", url(client)),
                ("--advertise-client-urls", url(client)),
                ("--listen-peer-urls", url(peer)),
                ("--initial-advertise-peer-urls", url(peer)),
                ("--initial-cluster", all.join(",")),
                ("--log-level", "error".to_owned()),
                // etcd keeps old values and rejects writes at 2 GiB, which this load reaches in
                // minutes.
                ("--quota-backend-bytes", (8_u64 << 30).to_string()),
            ] {
                command.arg(flag).arg(value);
            }
            members.push(Process::start(command, &folder.join(format!("etcd-{at}.log")))?);
        }
        let etcd = Self { clients: clients.to_vec(), _members: members };
        let look = || async {
            let leader = etcd.leader().await.ok()?;
            put(&Http::new(leader), b"ready", &Bytes::new(), Duration::from_secs(5)).await.ok()
        };
        wait::until("etcd", Duration::from_secs(60), look).await?;
        Ok(etcd)
    }

    /// Returns the client address of the leader.
    pub async fn leader(&self) -> Result<SocketAddr> {
        for client in &self.clients {
            let path = "/etcdserverpb.Maintenance/Status";
            let patience = Duration::from_secs(5);
            let http = Http::new(*client);
            let answer = call(&http, path, Bytes::from_static(&[0; 5]), patience).await;
            let Ok(message) = answer else { continue };
            // StatusResponse: header = 1 (its member_id = 2), leader = 4.
            let header = field(&message, 1).context("the etcd status response has no header")?;
            let Some(Field::Bytes(header)) = Some(header) else {
                bail!("the etcd status response has an invalid header")
            };
            let (member, leader) = (field(header, 2), field(&message, 4));
            if let (Some(Field::Number(member)), Some(Field::Number(leader))) = (member, leader)
                && member == leader
            {
                return Ok(*client);
            }
        }
        bail!("etcd has no leader")
    }
}

pub const PUT: &str = "/etcdserverpb.KV/Put";

/// Returns the body of a put request, up to the start of the value.
#[must_use]
pub fn put_body(key: &[u8], value_bytes: usize) -> Vec<u8> {
    // PutRequest: key = 1, value = 2.
    let mut message = BytesMut::new();
    message.put_u8(1 << 3 | 2);
    put_varint(&mut message, key.len() as u64);
    message.put_slice(key);
    message.put_u8(2 << 3 | 2);
    put_varint(&mut message, value_bytes as u64);
    let length = u32::try_from(message.len() + value_bytes).unwrap_or(u32::MAX);
    [&[0], &length.to_be_bytes()[..], &message].concat()
}

pub async fn put(http: &Http, key: &[u8], value: &Bytes, patience: Duration) -> Result<()> {
    let body = [&put_body(key, value.len()), &value[..]].concat();
    call(http, PUT, body.into(), patience).await.map(drop)
}

async fn call(http: &Http, path: &'static str, body: Bytes, patience: Duration) -> Result<Bytes> {
    let request = Request::post(http.uri(PathAndQuery::from_static(path)))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(())?;
    let answer = http.send(request, body, patience).await;
    let answer: Answer = answer.map_err(|fault| anyhow::anyhow!("{path}: {fault:?}"))?;
    let status = answer.trailers.get("grpc-status").or_else(|| answer.headers.get("grpc-status"));
    let (is_ok, trailers) = (status.is_some_and(|status| status == "0"), &answer.trailers);
    ensure!(is_ok, "{path}: {trailers:?} {:?}", answer.headers);
    ensure!(answer.body.len() >= 5, "{path}: no message");
    Ok(answer.body.slice(5..))
}

fn put_varint(out: &mut BytesMut, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(u8::try_from(number & 0x7f).unwrap_or(0) | 0x80);
        number >>= 7;
    }
    out.put_u8(u8::try_from(number).unwrap_or(0));
}

#[derive(Debug, PartialEq, Eq)]
enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (first, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

/// Returns the first field with this number. Supports only varint and bytes fields.
fn field(mut message: &[u8], wanted: u64) -> Option<Field<'_>> {
    while !message.is_empty() {
        let tag = varint(&mut message)?;
        let value = match tag & 7 {
            0 => Field::Number(varint(&mut message)?),
            2 => {
                let length = usize::try_from(varint(&mut message)?).ok()?;
                let (bytes, rest) = message.split_at_checked(length)?;
                message = rest;
                Field::Bytes(bytes)
            }
            _ => return None,
        };
        if tag >> 3 == wanted {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_and_what_is_cut_is_not() {
        let mut message = BytesMut::new();
        message.put_slice(&[1 << 3 | 2, 3, 2 << 3, 0x96, 0x01, 4 << 3]);
        put_varint(&mut message, u64::MAX);
        assert_eq!(field(&message, 4), Some(Field::Number(u64::MAX)));
        let Some(Field::Bytes(header)) = field(&message, 1) else { panic!("no header") };
        assert_eq!(field(header, 2), Some(Field::Number(150)));
        assert_eq!(field(&message, 9), None);
        assert_eq!(field(&message[..4], 4), None);
    }
}
