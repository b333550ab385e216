// Calls methods of objects that belong to another loop. The arguments are moved to that loop. An argument of
// type UniqueFunction<void(R)> is the completion: its result is moved back, and it runs on the caller's loop.
//
// The object must exist for as long as its loop runs. If either loop stops first, the completion never runs.
#pragma once

#include <utility>

#include "base/function.h"
#include "net/loop/loop.h"

namespace mesh::net {

class LoopCall {
 public:
  LoopCall(const Loop& caller, const Loop& callee) : caller_(caller.ref()), callee_(callee.ref()) {}

  template <class Object, class Method, class... Args>
  void operator()(Object& object, Method method, Args... args) const {
    callee_.post([&object, method, ... moved = transfer(std::move(args))]() mutable {
      (object.*method)(std::move(moved)...);
    });
  }

  // The same call as a function of the method's arguments.
  template <class Object, class Method>
  [[nodiscard]] auto bind(Object& object, Method method) const {
    return
        [call = *this, &object, method](auto... args) -> void { call(object, method, std::move(args)...); };
  }

 private:
  template <class T>
  T transfer(T value) const {
    return value;
  }
  template <class R>
  UniqueFunction<void(R)> transfer(UniqueFunction<void(R)> done) const {
    return [back = caller_, held = std::move(done)](R result) mutable {
      back.post([next = std::move(held), value = std::move(result)]() mutable { next(std::move(value)); });
    };
  }

  LoopRef caller_;
  LoopRef callee_;
};

}  // namespace mesh::net
